import { createHash } from 'node:crypto';
import test from 'ava';
import { Registry } from 'prom-client';
import { PIPELINE_READ_BYTES_MAX } from '../../../api/limits.js';
import { CLAIM_BYTES_MAX, JOB_DEFAULTS, JOB_STACK_LENGTH_MAX } from '../../../api/queues.js';
import type { Output } from '../../../api/operations/table.js';
import type { PipelineResponse, TxnResponse } from '../../../api/types.js';
import { QUEUE_SERIES_MAX, queueMetrics } from '../../../server/metrics/queue-metrics.js';
import {
  type Node,
  VALUE_BYTES_MAX,
  assertProblem,
  emptyMetrics,
  postJson,
  startNode,
  userAdmin,
} from '../http/harness.js';
import { longTest } from '../../support/size.js';

const key = 'app/queues/mail/';

const digest = (token: string): string => createHash('sha256').update(token).digest('hex');
const as = (token: string) => ({ headers: { Authorization: `Bearer ${token}` } });

async function post<T>({ url }: Node, path: string, body: object): Promise<T> {
  return (await (await postJson(url + path, body)).json()) as T;
}

async function get<T>(
  { url }: Node,
  path: string,
  query: Record<string, string>,
  init?: RequestInit,
): Promise<T> {
  return (await (await fetch(`${url}${path}?${String(new URLSearchParams(query))}`, init)).json()) as T;
}

const enqueue = (node: Node, jobs: object[], queue = key) =>
  post<Output<'enqueue'>>(node, '/queue/enqueue', { key: queue, jobs });

test('a job goes from one transaction to another by HTTP, and a lost one is refused', async (t) => {
  const node = await startNode(t);
  const ops = [
    { op: 'enqueue', key, valueBase64: '/w==', id: 'a' },
    { op: 'set', key: 'order', value: 'paid' },
    { op: 'enqueue', key, value: 'again', id: 'a' },
  ];
  t.like((await post<TxnResponse>(node, '/txn', { ops })).results, [
    { key, id: 'a', duplicate: false },
    { key: 'order' },
    { key, id: 'a', duplicate: true },
  ]);
  const { jobs } = await post<Output<'claim'>>(node, '/queue/claim', { key });
  t.like(jobs, [{ id: 'a', attempt: 1, maxAttempts: 10, valueBase64: '/w==' }]);
  const complete = { op: 'complete', key, id: 'a', claim: jobs[0]!.claim };
  const txn = { ops: [complete, { op: 'increment', key: 'sent' }] };
  t.like((await post<TxnResponse>(node, '/txn', txn)).results, [{ state: 'completed' }, { counter: 1 }]);
  await assertProblem(t, await postJson(`${node.url}/txn`, txn), 409, 'job-lost');
  t.is(String((await node.service.entries()).get('sent')?.value), '1');
});

async function claimOne(node: Node, worker = 'w') {
  const { id, claim } = (await post<Output<'claim'>>(node, '/queue/claim', { key, worker })).jobs[0]!;
  return { id, claim };
}

const settle = (node: Node, job: object) =>
  post<Output<'settle'>>(node, '/queue/settle', { key, jobs: [job] });

test('a job is found by its id, with its progress, its failures and its result', async (t) => {
  const node = await startNode(t);
  const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`;
  const query = { key, id: 'a/b' };
  await enqueue(node, [{ id: query.id, value: 'v', keepResultMs: 5000, traceparent }]);
  const result = get(node, '/queue/result', query);
  await settle(node, {
    action: 'fail',
    ...(await claimOne(node, 'one')),
    error: 'no',
    stack: `first${'s'.repeat(9000)}last`,
    delayMs: 0,
  });
  const held = await claimOne(node, 'two');
  await settle(node, { action: 'progress', ...held, progress: '50' });
  const half = JOB_STACK_LENGTH_MAX / 2;
  const stack = `${'first'.padEnd(half - 1, 's')}…${'last'.padStart(half, 's')}`;
  const failures = [{ attempt: 1, worker: 'one', error: 'no', stack }];
  t.like(await get(node, '/queue/job', query), {
    state: 'active',
    worker: 'two',
    progress: '50',
    traceparent,
    failures,
  });
  await enqueue(node, [{ id: 'next', value: '', traceparent: 'invalid' }]);
  const ops = [
    { op: 'settle', key, jobs: [{ action: 'complete', ...held, resultBase64: '/w==' }] },
    { op: 'claim', key },
  ];
  t.like((await post<PipelineResponse>(node, '/pipeline', { ops })).results, [
    { result: { jobs: [{ state: 'completed' }] } },
    { result: { jobs: [{ id: 'next', traceparent: undefined }] } },
  ]);
  t.like(await result, { state: 'completed', value: 'v', resultBase64: '/w==', attempt: 2, failures });
  const { minutes } = await get<Output<'queueActivity'>>(node, '/queue/activity', { key });
  t.like(minutes.at(-1), { completed: 1, failed: 1 });
  await assertProblem(t, await fetch(`${node.url}/queue/result?key=${key}&id=other`), 404, 'job-not-found');
});

test('a step commits its writes once, and a message wakes the job that waits for it', async (t) => {
  const node = await startNode(t);
  await enqueue(node, [{ id: 'a', value: '' }]);
  const held = await claimOne(node);
  const ops = [
    { op: 'step', key, ...held, name: 'charge', value: 'paid' },
    { op: 'increment', key: 'charged' },
  ];
  t.like((await post<TxnResponse>(node, '/txn', { ops })).results, [{ state: 'stored' }, { counter: 1 }]);
  for (const txn of [{ ops }, { then: ops }]) t.like(await post(node, '/txn', txn), { code: 'check-failed' });
  await settle(node, { action: 'snooze', ...held, wakeOn: ['shipped'] });
  t.like(await get(node, '/queue/job', { key, id: 'a' }), { state: 'delayed', wakeOn: ['shipped'] });
  const message = { key, id: 'a', name: 'shipped', value: 'parcel' };
  t.like(await post(node, '/queue/send', message), { state: 'sent' });
  const then = [message, { ...message, id: 'b' }].map((one) => ({ op: 'send', ...one }));
  t.like(await post(node, '/txn', { then }), { results: [{ state: 'duplicate' }, { state: 'missing' }] });
  t.like(await post(node, '/queue/claim', { key }), { jobs: [{ attempt: 1, steps: 2 }] });
  const page = await get<Output<'steps'>>(node, '/queue/steps', { key, id: 'a', limit: '1' });
  t.like(page.steps, [{ name: 'charge', kind: 'step', value: 'paid' }]);
  t.like(await get(node, '/queue/steps', { key, id: 'a', cursor: page.cursor! }), {
    steps: [{ name: 'shipped', kind: 'message', value: 'parcel' }],
    cursor: null,
  });
});

longTest('a backoff of six hours is not cut to one, and delayed jobs are listed by their time', async (t) => {
  const node = await startNode(t);
  const hourMs = 3_600_000;
  await enqueue(node, [
    { id: 'a', value: '', backoffMs: 6 * hourMs },
    { id: 'b', value: '', delayMs: 7 * hourMs },
    { id: 'c', value: '', delayMs: 5 * hourMs },
  ]);
  await settle(node, { action: 'fail', ...(await claimOne(node)) });
  t.like(await get(node, '/queue/jobs', { key, state: 'delayed' }), {
    jobs: [{ id: 'c' }, { id: 'a' }, { id: 'b' }],
  });
});

longTest('the claims of a pipeline stop once its answer is full', async (t) => {
  const { service } = await startNode(t);
  const job = { value: Buffer.alloc(CLAIM_BYTES_MAX), delayMs: 0, ...JOB_DEFAULTS };
  const count = PIPELINE_READ_BYTES_MAX / CLAIM_BYTES_MAX;
  for (let at = 0; at < count; at += 1) await service.update({ op: 'enqueue', key, jobs: [job] });
  const claims = Array.from({ length: 100 }, () => ({ op: 'claim', key, limit: 1, ttlMs: 1000 }) as const);
  const { outcomes } = await service.pipeline(claims, 'linearizable');
  t.like([outcomes[count - 1], outcomes.at(-1)], [{ op: 'claim' }, { error: { code: 'overloaded' } }]);
});

test('queues and their jobs are counted and listed, a page at a time', async (t) => {
  const node = await startNode(t);
  await enqueue(node, [
    ...['a', 'b', 'c', 'd', 'e'].map((value) => ({ value })),
    { value: 'f', delayMs: 5000 },
  ]);
  await enqueue(node, [{ value: '' }], 'queues/other/');
  const { jobs } = await post<Output<'claim'>>(node, '/queue/claim', { key, limit: 2 });
  const { id, claim } = jobs[0]!;
  const error = `${'x'.repeat(248)}😀${'y'.repeat(251)}`;
  await post(node, '/queue/settle', { key, jobs: [{ action: 'fail', id, claim, error, final: true }] });
  await post(node, '/queue/schedules', { key, name: '100%', cron: '@daily', value: '' });
  const stats = { key, waiting: 3, delayed: 1, active: 1, dead: 1, schedules: 1 };
  t.like(await get(node, '/queue', { key }), stats);
  const first = await get<Output<'queues'>>(node, '/queues', { limit: '1' });
  t.like(first.queues, [stats]);
  t.like(await get(node, '/queues', { cursor: first.cursor! }), {
    queues: [{ key: 'queues/other/' }],
    cursor: null,
  });

  const list = (state: string, more = {}) =>
    get<Output<'jobs'>>(node, '/queue/jobs', { key, state, ...more });
  const page = await list('waiting', { limit: '2' });
  const rest = await list('waiting', { cursor: page.cursor });
  t.deepEqual([[...page.jobs, ...rest.jobs].map(({ value }) => value), rest.cursor], [['c', 'd', 'e'], null]);
  t.like((await list('delayed')).jobs, [{ value: 'f', ttlMs: 5000 }]);
  t.like((await list('dead')).jobs, [
    { value: 'a', attempt: 1, error: `${'x'.repeat(248)}\ufffd…${'y'.repeat(250)}` },
  ]);

  t.like(await get(node, '/queue/schedules', { key }), { schedules: [{ name: '100%', timeZone: 'UTC' }] });
  for (const deleted of [true, false])
    t.deepEqual(await get(node, '/queue/schedules', { key, name: '100%' }, { method: 'DELETE' }), {
      deleted,
    });
  await fetch(`${node.url}/kv?prefix=${key}`, { method: 'DELETE' });
  t.deepEqual(await get(node, '/queues', { prefix: 'app/' }), { queues: [], cursor: null });
});

longTest('bad input for a queue names its field, and changes nothing', async (t) => {
  const node = await startNode(t);
  const schedule = { key, name: 's', cron: '0 7 * * *', value: '' };
  const cases: [path: string, body: object, field: string][] = [
    ['enqueue', { key: 'mail', jobs: [{ value: '' }] }, 'key'],
    ['enqueue', { key: `${'x'.repeat(1024)}/${key}`, jobs: [{ value: '' }] }, 'key'],
    ['enqueue', { key, jobs: [] }, 'jobs'],
    ['enqueue', { key, jobs: [{ value: '' }, {}] }, 'jobs.1.value'],
    ['enqueue', { key, jobs: [{ value: '', id: 'a\n' }] }, 'jobs.0.id'],
    ['enqueue', { key, jobs: [{ value: '', maxAttempts: 0 }] }, 'jobs.0.maxAttempts'],
    ['enqueue', { key, jobs: [{ value: '', replace: true }] }, 'jobs.0.replace'],
    ['enqueue', { key, jobs: [{ value: '', group: '' }] }, 'jobs.0.group'],
    ['enqueue', { key, jobs: [{ value: '', priority: 0.5 }] }, 'jobs.0.priority'],
    ['settle', { key, jobs: [{ action: 'snooze', id: 'a', claim: '1', wakeOn: [] }] }, 'jobs.0.delayMs'],
    ['send', { key, id: 'a', name: 'm', value: '', valueBase64: '' }, 'valueBase64'],
    ['configure', { key, concurrency: 0 }, 'concurrency'],
    ['configure', { key, rate: { max: 5 } }, 'rate.perMs'],
    ['poll', { queues: [{ key, results: Array(10_000).fill('a') }] }, 'queues'],
    ['claim', { key, limit: 1001 }, 'limit'],
    ['settle', { key, jobs: [{ action: 'finish', id: 'a' }] }, 'jobs.0.action'],
    ['schedules', { ...schedule, name: 'a/b' }, 'name'],
    ['schedules', { ...schedule, timeZone: 'Europe/Atlantis' }, 'timeZone'],
    ...['0 7 * *', '61 * * * *', '0 0 30 2 *', '2030-01-01T00:00:00'].map(
      (cron): [string, object, string] => ['schedules', { ...schedule, cron }, 'cron'],
    ),
  ];
  for (const [path, body, field] of cases)
    await assertProblem(t, await postJson(`${node.url}/queue/${path}`, body), 400, 'bad-request', field);
  const large = { key, jobs: [{ value: 'x'.repeat(VALUE_BYTES_MAX + 1) }] };
  await assertProblem(
    t,
    await postJson(`${node.url}/queue/enqueue`, large),
    413,
    'too-large',
    'jobs.0.value',
  );
  await assertProblem(t, await fetch(`${node.url}/queues?cursor=!`), 400, 'bad-request', 'cursor');
  t.is((await node.service.entries()).size, 0);
});

longTest('a queue takes the rights to all of its keys, by every way in', async (t) => {
  const node = await startNode(t, {
    auth: { clients: [{ name: 'root', sha256: digest('root'), rights: 'admin' }] },
  });
  const [admin, requester] = [userAdmin(node.service), { service: node.service, by: {} }];
  const rules = [
    { prefix: 'app/', right: 'write' },
    { prefix: `${key}jobs/`, right: 'deny' },
  ] as const;
  await admin.changeRole(requester, 'some', { rules });
  await admin.changeUser(requester, 'eve', { roles: ['some'] });
  await admin.addToken(requester, 'eve', digest('eve'));
  const jobs = [{ value: 'secret' }];
  for (const queue of [key, 'app/queues/own/'])
    await postJson(`${node.url}/queue/enqueue`, { key: queue, jobs }, as('root'));

  const writes: [string, object][] = [
    ['/queue/enqueue', { key, jobs }],
    ['/queue/claim', { key }],
    ['/queue/settle', { key, jobs: [{ action: 'remove', id: 'a' }] }],
    ['/queue/schedules', { key, name: 's', cron: '@daily', value: '' }],
    ['/queue/send', { key, id: 'a', name: 'm' }],
    ['/queue/configure', { key, paused: true }],
    ['/queue/poll', { queues: [{ key }] }],
    ['/txn', { ops: [{ op: 'cancel', key, id: 'a' }] }],
    ['/txn', { else: [{ op: 'step', key, id: 'a', claim: '1', name: 's' }] }],
    ['/txn', { ops: [{ op: 'enqueue', key, value: '' }] }],
    ['/txn', { ops: [{ op: 'complete', key, id: 'a', claim: '1' }] }],
  ];
  for (const [path, body] of writes)
    t.is((await postJson(node.url + path, body, as('eve'))).status, 403, path);
  const pipeline = await postJson(`${node.url}/pipeline`, { ops: [{ op: 'enqueue', key, jobs }] }, as('eve'));
  t.like(((await pipeline.json()) as PipelineResponse).results, [{ status: 403 }]);
  const polled = { queues: [{ key: 'app/queues/own/' }, { key, slots: 1 }] };
  t.deepEqual(await (await postJson(`${node.url}/queue/poll`, polled, as('eve'))).json(), {
    updates: [{ index: 1, forbidden: true }],
  });
  const byId = ['job', 'result', 'steps'].map((name) => `/queue/${name}?id=a&`);
  for (const path of [...byId, '/queue/activity?', '/queue?', '/queue/wait?', '/queue/jobs?state=waiting&'])
    t.is((await fetch(`${node.url}${path}key=${key}`, as('eve'))).status, 403, path);
  const { queues } = await get<Output<'queues'>>(node, '/queues', {}, as('eve'));
  t.deepEqual(
    queues.map((queue) => queue.key),
    ['app/queues/own/'],
  );
});

longTest('the metrics have the depth and the age of a bounded number of queues', async (t) => {
  const node = await startNode(t);
  const registry = new Registry();
  queueMetrics(registry, (limit) => node.service.queuePage({ prefix: '', limit }, 'stale'));
  const ops = Array.from({ length: QUEUE_SERIES_MAX }, (_, at) => ({
    op: 'enqueue',
    key: `queues/${at}/`,
    value: '',
  }));
  await post(node, '/txn', { ops });
  await enqueue(node, [{ value: '' }, { value: '' }]);
  await node.service.pass(2000);
  const lines = (await registry.metrics()).split('\n');
  t.true(lines.includes(`kv_queue_jobs{queue="${key}",state="waiting"} 2`));
  t.regex(lines.join(), /kv_queue_oldest_job_age_seconds\{queue="app\/queues\/mail\/"\} 2\b/);
  t.true(lines.includes('kv_queue_series_truncated 1'));
  t.is(lines.filter((line) => line.startsWith('kv_queue_jobs{')).length, 4 * QUEUE_SERIES_MAX);
});

test('the metrics name queues only to a client that may read every key', async (t) => {
  const stats = { key, waiting: 1, delayed: 0, active: 0, dead: 0, schedules: 0, oldestAgeMs: 0 };
  const node = await startNode(t, {
    auth: { clients: [{ name: 'graphs', sha256: digest('graphs'), rights: 'read' }] },
    metrics: emptyMetrics(() => Promise.resolve({ queues: [stats], more: false })),
  });
  const [admin, requester] = [userAdmin(node.service), { service: node.service, by: {} }];
  await admin.changeUser(requester, 'eve', { roles: [] });
  await admin.addToken(requester, 'eve', digest('eve'));
  const scrape = async (token: string) => (await fetch(`${node.url}/metrics`, as(token))).text();
  const restricted = await scrape('eve');
  t.regex(restricted, /kv_snapshot_duration_seconds/);
  t.false(restricted.includes(key));
  t.true((await scrape('graphs')).includes(key));
});
