import { execFile } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import test from 'ava';
import { transformSync } from 'esbuild';
import type { CallTrace } from 'quorumkv-client';
import { gatewayFor } from '../apps/gateway/fake-node.js';
import { blocksOf } from '../docs/blocks.js';
import { startNode } from '../server/http/harness.js';
import { longTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

function tracedIn(logged: readonly string[]): Record<string, unknown>[] {
  return logged
    .map((line) => JSON.parse(line) as Record<string, unknown>)
    .filter((line) => 'traceId' in line);
}

test.serial('a traceparent reaches the log: by both transports, the gateway and batches', async (t) => {
  const { url, logged, service } = await startNode(t);
  // Clients must not learn of another address than this one.
  service.leaderHint = undefined;
  service.membersIndex = () => undefined;
  const [traceId, spanId] = ['a'.repeat(32), 'b'.repeat(16)];
  const start = (message: unknown): void => {
    const trace = message as CallTrace;
    if (trace.key === 'traced') trace.traceparent = `00-${traceId}-${spanId}-01`;
    if (trace.key === 'broken') trace.traceparent = 'line\nbreak';
  };
  const channel = 'tracing:quorumkv.call:start';
  subscribe(channel, start);
  t.teardown(() => void unsubscribe(channel, start));
  const gateway = await gatewayFor(t, [new URL(url).host]);
  for (const kv of [clientOf(t, url), clientOf(t, url, { fastPath: true }), clientOf(t, gateway)]) {
    await kv.set('traced', '');
    await kv.set('broken', '');
    await Promise.all([kv.getMany(['other']), kv.getMany(['traced'])]);
  }
  const expected = ['/set', '/pipeline'].map((route) => ({ traceId, spanId, route, status: 200 }));
  t.like(tracedIn(logged), [...expected, ...expected, ...expected]);
  t.is(tracedIn(logged).length, 6);
});

longTest.serial('a subscriber runs outside the transaction whose call it is told of', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const writes: Promise<unknown>[] = [];
  const events = ['start', 'end', 'asyncStart', 'asyncEnd'];
  for (const event of events) {
    const record = (trace: unknown): void => {
      if ((trace as CallTrace).key === 'read') writes.push(kv.set(`log/${event}`, ''));
    };
    subscribe(`tracing:quorumkv.call:${event}`, record);
    t.teardown(() => void unsubscribe(`tracing:quorumkv.call:${event}`, record));
  }
  await kv.transact(() => kv.get('read', { consistency: 'stale' }));
  await Promise.all(writes);
  t.is(await kv.count({ prefix: 'log/' }), events.length);
  const late = kv.transact(async (tx) => kv.set('a', (await tx.get('read')) ?? ''));
  await t.throwsAsync(late, { message: /inside the callback/ });
  await Promise.all(writes);
});

longTest.serial(
  'the recipe for OpenTelemetry gives each call a span, which the log of the node names',
  async (t) => {
    const { url, logged, service } = await startNode(t);
    service.leaderHint = undefined;
    service.membersIndex = () => undefined;
    const recipe = blocksOf(readFileSync('client/RULES.md', 'utf8')).find(({ text }) =>
      text.includes('@opentelemetry/api'),
    );
    const program = `${transformSync(recipe!.text, { loader: 'ts' }).code}
    import * as sdk from '@opentelemetry/sdk-trace-node';
    import { KVClient } from 'quorumkv-client';
    const exporter = new sdk.InMemorySpanExporter();
    const provider = new sdk.NodeTracerProvider({ spanProcessors: [new sdk.SimpleSpanProcessor(exporter)] });
    provider.register();
    const kv = new KVClient('${url}', { timeoutMs: 60_000 });
    await tracer.startActiveSpan('request', async (span) => {
      await kv.set('a', '1');
      await kv.set('a', '2', { ifAbsent: true }).catch(() => {});
      span.end();
    });
    await kv.close();
    await provider.forceFlush();
    console.log(JSON.stringify(exporter.getFinishedSpans().map((span) => ({
      name: span.name, ...span.spanContext(), parent: span.parentSpanContext?.spanId, error: span.attributes['error.type'],
    }))));`;
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
    const spans = JSON.parse(stdout) as { traceId: string; spanId: string }[];
    const parent = spans.at(-1)!.spanId;
    t.like(spans, [
      { name: 'set', parent, error: undefined },
      { name: 'set', parent, error: 'revision-mismatch' },
      { name: 'request' },
    ]);
    t.like(
      tracedIn(logged),
      spans.slice(0, 2).map(({ traceId, spanId }, at) => ({ traceId, spanId, status: [200, 412][at] })),
    );
  },
);
