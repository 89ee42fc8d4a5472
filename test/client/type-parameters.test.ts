/** A type argument selects no codec. `npm run check` checks the types of this file. */

import test from 'ava';
import {
  type Codec,
  codecs,
  type Job,
  KVClient,
  type KVClientOptions,
  type Queue,
  type QueueOptions,
} from 'quorumkv-client';
import { clientOf, errorOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { longTest } from '../support/size.js';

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

longTest(
  'a queue compiles on a union of clients, with spread options, and with jobs that are not read',
  async (t) => {
    const { address } = await (await startProxiedNode(t)).serve();
    await using kv = new KVClient([address]);
    const json = kv.namespace('j/', { codec: codecs.json<Mail>() });
    for (const client of [kv, json]) t.like(await client.queue('q').stats(), { waiting: 0 });

    const shared: object = { codec: codecs.json() };
    await using spread = new KVClient(address, { ...shared });
    await spread.queue<Mail>('q').enqueue(mail);
    await kv.queue<Mail>('q', { ...shared, maxAttempts: 2 }).enqueue(mail);
    let replaced = kv;
    replaced = kv.namespace('j/', { codec: codecs.json<string>() });
    await replaced.queue<Mail>('q').enqueue(mail);
    await t.throwsAsync(kv.queue<Mail>('q').enqueue(mail), { message: /codecs\.json/ });

    await kv.queue('ticks', { keepResultMs: '1m' }).enqueue('', { id: 'a' });
    // oxlint-disable-next-line typescript/no-invalid-void-type -- programs write this
    const worker = kv.queue<void>('ticks').work((job: Job<void>) => job.id);
    t.is(await kv.queue('ticks').result('a'), 'a');
    await worker.close();
  },
);

test('the options of a client of strings may be undefined', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const open = (token?: string) =>
    new KVClient(address, token === undefined ? undefined : { auth: { token } });
  await using kv = open();
  const value: string | undefined = await kv.get('k');
  t.is(value, undefined);
  // @ts-expect-error other values need a codec
  await new KVClient<Mail>(address, undefined).close();
  // @ts-expect-error other values need a codec
  await new KVClient<Mail>(address).close();
  // @ts-expect-error other values need a codec
  await new KVClient<Mail>(address, { timeoutMs: 100 }).close();
});

test('generic factories of clients compile', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const open = <V, I>(codec: Codec<V, I>) => [
    new KVClient(address, { codec }),
    new KVClient({ endpoints: address, codec }),
  ];
  for (await using client of open(codecs.json<Mail>())) {
    await client.set('k', mail);
    t.is((await client.get('k'))?.to, 'ada');
  }
});

longTest('the compiler accepts objects as jobs wherever there may be a codec', async (t) => {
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

longTest('a type argument of a queue compiles wherever it works', async (t) => {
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

test('an endpoint may be a URL in each form of the constructor', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const url = new URL(address.includes('//') ? address : `http://${address}`);
  const codec = codecs.json<Mail>();
  for (await using kv of [new KVClient([url, address], { codec }), new KVClient({ endpoints: url, codec })]) {
    await kv.set('k', mail);
    t.is((await kv.get('k'))?.to, 'ada');
  }
  await using plain = new KVClient(url);
  t.is(await plain.get('k'), JSON.stringify(mail));
  url.password = 's3cret';
  t.notRegex(t.throws(() => new KVClient(url), { message: /auth\.token/ }).message, /s3cret/);
});

test('the declared type of a client gives its codec the value type', async (t) => {
  const { address: endpoints } = await (await startProxiedNode(t)).serve();
  await using json: KVClient<Mail> = new KVClient({ endpoints, codec: codecs.json() });
  await using inline: KVClient<Mail> = new KVClient({
    endpoints,
    codec: { encode: ({ to }) => JSON.stringify({ to }), decode: () => mail },
  });
  await using second: KVClient<Mail> = new KVClient(endpoints, { codec: codecs.json() });
  await inline.set('k', mail);
  t.is((await second.get('k'))?.to, 'ada');
  t.is((await json.get('k'))?.to, 'ada');
});

test('a namespace without a prefix changes only the codec', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const mails = kv.namespace('', { codec: codecs.json<Mail>() });
  await mails.set('k', mail);
  t.like(await errorOf(t, mails.deletePrefix('')), { field: 'prefix' });
  await mails.close();
  t.is(await kv.get('k'), JSON.stringify(mail));
});

test('codecs.json types a Date that it reads as a string, and leaves other types alone', async (t) => {
  type Tree = number | Tree[] | ['sum', Tree, Tree];
  type Dates = Date | Dates[];
  interface Token {
    id: string & { brand: 'id' };
    created: Date;
    expires?: Date | null;
    span: readonly [Date, number];
    nested: { tree: Tree; dates: Dates; children: Token[]; extra: unknown };
  }
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const tokens = kv.namespace('t/', { codec: codecs.json<Token>() });
  const [id, date] = ['a' as Token['id'], new Date(0)];
  const nested = { tree: 1, dates: [date], children: [], extra: 1 };
  await tokens.set('a', { id, created: date, span: [date, 1], nested } satisfies Token);
  await tokens.update('a', (old) => ({ ...old!, expires: date }));
  const token = (await tokens.get('a'))!;
  const read: [Token['id'], string, string | null | undefined, string, number, Tree] = [
    token.id,
    token.created,
    token.expires,
    ...token.span,
    token.nested.tree,
  ];
  t.deepEqual(read, ['a', date.toJSON(), date.toJSON(), date.toJSON(), 1, 1]);
  // @ts-expect-error a string can't be compared with a Date
  t.false(token.created < new Date());
  // @ts-expect-error an annotation doesn't bring the Date back
  codecs.json() satisfies Codec<Token>;
  // @ts-expect-error neither does a type argument
  kv.namespace<Token>('t/', { codec: codecs.json() });

  const createGeneric = <T>(): Codec<T> => codecs.json<T>();
  const unchanged: [Codec<Mail>, Codec<Tree>, Codec<Mail>] = [
    codecs.json<Mail>(),
    codecs.json<Tree>(),
    createGeneric(),
  ];
  t.is(unchanged[2].encode(mail), '{"to":"ada"}');
});
