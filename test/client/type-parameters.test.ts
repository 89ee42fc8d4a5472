/** A type argument selects no codec. `npm run check` checks the types of this file. */

import test from 'ava';
import { codecs, type Job, type KVClient, type Queue, type QueueOptions } from 'quorumkv-client';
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

test('a queue without a codec has the strings or bytes of its client, whatever its type argument', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const queue = kv.queue<Mail>('mail', { keepResultMs: '1m' });
  // @ts-expect-error It takes strings.
  await t.throwsAsync(queue.enqueue(mail), { message: /codecs\.json/ });
  // @ts-expect-error It takes strings.
  await t.throwsAsync(queue.schedule('daily', '0 0 * * *', mail));
  // @ts-expect-error It takes strings.
  t.throws(() => kv.atomic().enqueue(queue, mail));
  // @ts-expect-error It takes no other input.
  await t.throwsAsync(kv.queue<string, Mail>('mail').enqueue(mail));
  const bytes = kv.namespace('b/', { codec: codecs.bytes });
  // @ts-expect-error It takes bytes.
  await t.throwsAsync(bytes.queue<number>('n').enqueue(1));
  // @ts-expect-error Its handler gets strings.
  await queue.work((job: Job<Mail>) => job.value.to).close();

  await kv.atomic().enqueue(queue, 'ada', { id: 'a' }).commit();
  t.is((await queue.get('a'))?.value?.length, 3);
  const worker = queue.work((job) => job.value.toUpperCase());
  t.is(await queue.result('a'), 'ADA');
  await worker.close();
});

test('a type argument of a queue compiles wherever it works', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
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
