/** A type argument selects no codec. `npm run check` checks the types of this file. */

import test from 'ava';
import {
  codecs,
  type Job,
  KVClient,
  type KVClientOptions,
  type Queue,
  type QueueOptions,
} from 'quorumkv-client';
import { clientOf, errorOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

interface Mail {
  to: string;
}

const mail: Mail = { to: 'ada' };

test('a value of the wrong type is answered with the line that sets its codec', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const refuse = async (client: KVClient<unknown>, value: unknown) =>
    (await errorOf(t, client.set('k', value))).message;
  const bytes = kv.namespace('b/', { codec: codecs.bytes });
  t.regex(await refuse(kv, mail), /new KVClient\(endpoints, \{ codec: codecs\.json\(\) \}\)/);
  t.regex(await refuse(kv, Buffer.of(1)), /codec: codecs\.bytes/);
  t.regex(await refuse(bytes, 'text'), /codec: codecs\.string/);
  t.notRegex(await refuse(kv, undefined), /codec/);
});

test('the compiler refuses objects as jobs of a client that was created without a codec', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  await using kv = new KVClient([address]);
  await using withOptions = new KVClient(address, { timeoutMs: '1m' });
  await using fromOptions = new KVClient({ endpoints: address });
  const queue = kv.queue<Mail>('mail');
  // @ts-expect-error It takes strings.
  await t.throwsAsync(queue.enqueue(mail), { message: /codecs\.json/ });
  // @ts-expect-error It takes strings.
  await t.throwsAsync(withOptions.queue<Mail>('mail', { keepResultMs: '1m' }).enqueue(mail));
  // @ts-expect-error It takes strings.
  await t.throwsAsync(fromOptions.namespace('n/').queue<Mail>('mail').enqueue(mail));
  // @ts-expect-error It takes strings.
  await t.throwsAsync(queue.schedule('daily', '0 0 * * *', mail));
  // @ts-expect-error It takes strings.
  t.throws(() => kv.atomic().enqueue(queue, mail));
  // @ts-expect-error It takes no other input.
  await t.throwsAsync(kv.queue<string, Mail>('mail').enqueue(mail));
  // @ts-expect-error Its handler gets strings.
  await queue.work((job: Job<Mail>) => job.value.to).close();
  // @ts-expect-error Its handler gets strings.
  await queue.work((job): Mail => job.value).close();

  await kv.queue('mail', { keepResultMs: '1m' }).enqueue('ada', { id: 'a' });
  // @ts-expect-error It holds strings.
  t.is((await queue.get('a'))?.value?.to, undefined);
  const worker = queue.work((job) => job.id);
  t.is(await queue.result('a'), 'a');
  await worker.close();
});

test('the compiler accepts objects as jobs wherever there may be a codec', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  await using plain = new KVClient(address);
  await using texts = new KVClient(address, { codec: codecs.json<string>() });
  await using annotated: KVClient = new KVClient(address, { codec: codecs.json() });
  const options: KVClientOptions = { endpoints: address, codec: codecs.json() };
  await using configured = new KVClient(options);
  const send = (client: KVClient) => client.queue<Mail>('q').enqueue(mail);
  await texts.queue<Mail>('q').enqueue(mail);
  await annotated.queue<Mail>('q').enqueue(mail);
  await configured.queue<Mail>('q').enqueue(mail);
  await send(texts);

  let queue = plain.queue<Mail>('q');
  t.like(await queue.stats(), { waiting: 4 });
  queue = texts.queue<Mail>('q');
  await queue.enqueue(mail);
  const clients = [plain];
  clients.push(texts, annotated);
  for (const client of clients) t.like(await client.queue<Mail>('q').stats(), { waiting: 5 });
});

test('a type argument of a queue compiles wherever it works', async (t) => {
  await using kv = new KVClient((await (await startProxiedNode(t)).serve()).address);
  const options: QueueOptions<Mail> = { codec: codecs.json() };
  const add = <V, J>(client: KVClient<V>, value: J): Promise<J> =>
    client
      .queue<J>('q')
      .enqueue(value)
      .then(() => value);
  const addOwn = <V>(client: KVClient<V>, value: V) => client.queue('q').enqueue(value);
  const addText = <J>(value: J): Promise<J> =>
    kv
      .queue<J>('q')
      .enqueue(value)
      .then(() => value);
  const wrapper: Pick<KVClient, 'queue'> = { queue: (name, given) => kv.queue(name, given) };
  const sizes: Queue<'s' | 'm'> = wrapper.queue('q');
  await Promise.all([
    kv.queue<Mail>('q', options).enqueue(mail),
    kv.queue<Mail>('q', { codec: codecs.json() }).enqueue(mail),
    kv.queue('q', { codec: codecs.json() }).enqueue(mail),
    kv.queue<'s' | 'm'>('q').enqueue('s'),
    kv.queue<unknown>('q').enqueue('s'),
    sizes.enqueue('s'),
    add(kv, 's'),
    addOwn(kv, 's'),
    addText('s'),
  ]);
  await kv.namespace('j/', { codec: codecs.json() }).queue<Mail>('q').enqueue(mail);
  await kv.namespace('j/', { codec: codecs.json<number>() }).queue<Mail>('q').enqueue(mail);
  await kv.namespace('j/', { codec: codecs.json<'on' | 'off'>() }).queue<Mail>('q').enqueue(mail);
  const inferred: Queue<Mail, number> = kv.namespace('j/', { codec: codecs.json<number>() }).queue('q');
  await inferred.enqueue(mail);
  const observed: Queue<Mail>[] = [kv.queue<Mail>('q'), kv.queue('q')];
  for (const queue of observed) t.like(await queue.stats(), { waiting: 9 });
});
