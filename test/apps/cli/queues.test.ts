import test from 'ava';
import { clientOf } from '../../client/helpers.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { waitFor } from '../../support/wait-for.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';

test('kv queue: adds and lists jobs, retries dead ones, and manages schedules', async (t) => {
  const { origin: url } = await (await startProxiedNode(t)).serve();
  const mail = clientOf(t, url).namespace('shop/').queue('mail');
  /** Runs the commands in one process, and resolves with the lines that they print. */
  const run = async (...commands: string[]): Promise<string[]> => {
    const lines = commands.map((command) => `queue ${command} --namespace shop/\n`);
    const { stdout, stderr } = await kv(t, url, [], lines.join(''));
    t.is(stderr, '');
    return String(stdout).trimEnd().split('\n');
  };

  const args = ['queue', 'add', 'mail', '-', '--id', 'a', '--max-attempts', '1', '--namespace', 'shop/'];
  t.is(String((await kv(t, url, args, Buffer.of(255))).stdout), 'a\n');
  const worker = mail.work(() => undefined, { onError: () => undefined });
  await waitFor('the job is dead', async () => (await mail.stats()).dead === 1);
  await worker.close();

  const printed = await run(
    'add mail again --id a --json',
    'add mail "later\tstill" --id b --delay 1h',
    'list',
    'jobs mail dead',
    'retry mail --dead',
    'retry mail b --reset-steps ship label',
    'jobs mail --limit 1 --json',
    'schedule mail digest "0 7 * * *" {} --time-zone Asia/Tokyo',
    'schedules mail',
    'unschedule mail digest',
    'remove mail --dead',
    'add mail 1 --dedupe k --keep-dead 1d',
    'add mail 2 --dedupe k --keep-last --json',
    'drain mail',
    'events mail --after 1.0 --limit 1',
    'jobs mail --output table',
    'delete mail',
    'stats mail',
  );
  const expected = [
    /^\{"id":"a","duplicate":true\}$/,
    /^b$/,
    /^mail\tshop\/\t0\t1\t0\t1\t0\t-$/,
    /^a\tbase64:\/w==\t1\/1\t\S+Z\t-\t.*not UTF-8/,
    /^1$/,
    /^retried$/,
    /^\{.*"id":"a",.*"valueBase64":"\/w=="\}$/,
    /T22:00:00\.000Z$/,
    /^digest\t0 7 \* \* \*\tAsia\/Tokyo\tonce\t\S+Z\t-\t-$/,
    /^deleted$/,
    /^0$/,
    /^@/,
    /"replaced":true/,
    /^3$/,
    /^dead\ta\tscripted:\d+\.1\t.*not UTF-8/,
    /^no waiting jobs; the other states are .*delayed/,
    /^deleted$/,
    /^mail\tshop\/\t0\t0\t0\t0\t0\t-$/,
  ];
  t.is(printed.length, expected.length, printed.join('\n'));
  for (const [at, pattern] of expected.entries()) t.regex(printed[at]!, pattern);
});

longTest('kv queue remove needs a job that exists, or --dead', async (t) => {
  const { origin: url } = await (await startProxiedNode(t)).serve();
  t.like(await kv(t, url, ['queue', 'remove', 'mail', 'a']), {
    code: 2,
    stderr: 'kv: the queue mail has no waiting, delayed or dead job a\n',
  });
  t.like(await kv(t, url, ['queue', 'remove', 'mail']), {
    code: 1,
    stderr: 'kv: pass either a job id, or --dead for all dead jobs\n',
  });
});

longTest('kv queue: limits a queue, and follows a job through its steps to its result', async (t) => {
  const { origin: url } = await (await startProxiedNode(t)).serve();
  const client = clientOf(t, url);
  const orders = client.queue('orders');
  const run = async (...commands: string[]): Promise<string> => {
    const { stdout, stderr } = await kv(t, url, [], commands.map((command) => `queue ${command}\n`).join(''));
    t.is(stderr, '');
    return String(stdout);
  };

  t.is(
    await run(
      'add audit x --id x',
      'configure orders --concurrency 2 --rate 100/s --json',
      'configure orders --no-concurrency',
      'add orders old --id a --delay 1h',
      'add orders new --id a --replace --group ada --priority -1 --run-timeout 5m --keep-result 1h --backoff 1h',
      'add orders other --id b --keep-result 1h',
      'cancel orders b',
    ),
    'x\n{"concurrency":2,"rate":{"max":100,"perMs":1000}}\nconcurrency\tunlimited\nrate\t100/1s\na\na\nb\ncancelled\n',
  );
  t.like(await orders.get('a'), { value: 'new', group: 'ada', priority: -1, runTimeoutMs: 300_000 });

  orders.work(
    async (job) => {
      await job.step('charge', () => 42);
      if (job.attempt === 1) throw new TypeError('no \u001b[2Jmail', { cause: new Error('refused') });
      return job.receive('shipped');
    },
    { name: 'shop-1', concurrency: 4, onError: () => undefined },
  );
  await waitFor('the failed job is retried', () => orders.retry('a'));
  await waitFor('the job awaits its message', async () => (await orders.get('a'))?.wakeOn !== undefined);
  const text = await run('get orders a', 'pause orders', 'list -o table', 'resume orders', 'workers orders');
  t.regex(text, /^job\ta\nstate\tdelayed\n[^]*^awaits\tshipped$/m);
  t.regex(text, /^charge\tdone\t\S+Z\t\d+\t42\nshipped\twaiting\t/m);
  t.regex(text, /^attempt 1 failed at \S+Z on shop-1\n {2}TypeError: no \\u\{1b\}\[2Jmail\n[^]*refused/m);
  t.regex(text, /orders .* paused [^]* audit .* ok /);
  t.regex(text, /^shop-1\t\d\t4$/m);

  t.regex(
    await run('send orders a shipped [7]', 'result orders a --json', 'history orders', 'stats orders --json'),
    /^sent\n\{"id":"a","result":"\[7\]"\}\n(\S+Z\t0\t1\n\S+Z\t1\t0|\S+Z\t1\t1)\n.*"completed":1,/,
  );
  for (const [command, code, message] of [
    ['result orders b', 1, /was cancelled/],
    ['get orders c', 2, /has no job c/],
    ['send orders a shipped {', 1, /not JSON/],
    ['configure orders --rate 5', 1, /such as 5\/s/],
  ] as const) {
    const failed = await kv(t, url, ['queue', ...command.split(' ')]);
    t.is(failed.code, code, command);
    t.regex(failed.stderr, message);
  }
});

longTest('kv queue: explains a name with its namespace, and a queue that does not exist', async (t) => {
  const { origin: url } = await (await startProxiedNode(t)).serve();
  const script = [
    'jobs shop/mail',
    'add idle x',
    'drain idle',
    'stats idle -o table',
    'stats nosuch -o table',
    'stats nosuch --json',
  ];
  const { stdout, stderr } = await kv(t, url, [], script.map((line) => `queue ${line}\n`).join(''));
  t.deepEqual(stderr.split('\n'), [
    'kv: line 1: a queue name must not contain "/"; use mail --namespace shop/',
    'kv: there is no queue nosuch; kv queue list shows the queues, with their namespaces',
    '',
  ]);
  t.regex(String(stdout), /idle\nstate +ok\n[^]*nosuch\nstate +does not exist\n[^]*"exists":false/);
});
