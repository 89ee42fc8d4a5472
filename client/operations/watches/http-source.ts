/** The source of watches and mirrors in the HTTP API. */

import { HEADERS } from '../../../api/types.js';
import type { ResponseReader } from '../../calls/operation.js';
import { backoffMs } from '../../calls/retry-state.js';
import { TimeLimit } from '../../calls/time-limit.js';
import { codecs } from '../../codec.js';
import { createError, ForbiddenError } from '../../errors.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions } from '../../options.js';
import { bodyWith, stringField, type ResponseBody } from '../../transport/response.js';
import { sleep } from '../../transport/signals.js';
import type { ResponseHeaders } from '../../transport/transport.js';
import { listPages } from '../listings/list.js';
import { EventStream } from './event-stream.js';
import { fullTarget, type RawPage, type Summary, type WatchSource } from './watch-source.js';

interface SourceOptions {
  /**
   * The caller can start over, and so misses nothing if the history is gone. A stream then fails at
   * the first node that lacks the history, and does not look for another node.
   */
  readonly canStartOver?: boolean;
  readonly onRightsChange?: (() => void) | undefined;
}

export function createWatchSource<V>(
  namespace: Namespace<V>,
  { canStartOver = false, onRightsChange }: SourceOptions = {},
): WatchSource<V> {
  const { codec, closed, context } = namespace;
  const raw = namespace.withCodec(codecs.bytes);
  let firstReadable: unknown;
  const onHeaders = (headers: ResponseHeaders | undefined): void => {
    const readable = headers?.[HEADERS.readable.toLowerCase()];
    firstReadable ??= readable;
    if (readable !== undefined && readable !== firstReadable) onRightsChange?.();
  };
  return {
    codec,
    closed,
    prefix: namespace.prefix,
    literalPrefixes: namespace.settings.literalPrefixes,
    endpoints: namespace.settings.endpoints,
    clock: context.clock,
    timeoutMs: namespace.settings.timeoutMs,
    startTimeLimit: (ms, isDefault) => new TimeLimit(context, ms, isDefault),
    pinned: (listener) => createWatchSource(namespace.pinned(), { canStartOver, onRightsChange: listener }),
    clusterId: () => namespace.cluster.id,
    async requireCluster(id, target, limits) {
      // Any response names the present cluster.
      const query = { prefix: 'key' in target ? target.key : target.prefix, limit: 1, isUnordered: true };
      if (namespace.cluster.id !== id) await this.readPage(query, { ...limits, consistency: 'stale' });
      const { cluster, settings } = namespace;
      if (settings.pin !== undefined) settings.pin.cluster ??= cluster;
      if ((cluster.id ?? id) === id) return;
      const message = `the cursor is from the cluster ${id}, but this is ${cluster.id}; read the keys again, and watch from there`;
      throw createError({ code: 'revision-compacted', message });
    },
    // Read from the leader, since the node that serves the watch may be behind.
    async nextRevision(target, limits) {
      const full = fullTarget(namespace.prefix, target);
      const prefix = 'key' in full ? full.key : full.prefix;
      const query = { limit: '1', keysOnly: 'true', prefix: prefix || undefined };
      const read: ResponseReader<string> = (body, _, headers) => {
        onHeaders(headers);
        return stringField(body, 'revision');
      };
      return BigInt(await namespace.request('list', { query }, read, limits)) + 1n;
    },
    holdWrites(read, signal) {
      context.starts.add(read);
      return context.starts.backdate(read, signal);
    },
    async readPage({ isUnordered, ...query }, limits) {
      const options = { ...query, ...limits, consistency: limits.consistency ?? 'linearizable' };
      const first = await listPages(raw, options, { isUnordered, isLiteral: true, onHeaders }).next();
      // Every listing has a page, and without `keysOnly` its entries have values.
      return first.value as unknown as RawPage;
    },
    async summarize(prefix, since, limits) {
      try {
        return await summarizeInNode(raw, prefix, since, limits);
      } catch (error) {
        if (!(error instanceof ForbiddenError)) throw error;
        return summarizeListing(raw, prefix, since, limits);
      }
    },
    stream: (target, options) =>
      new EventStream(raw, fullTarget(namespace.prefix, target), options, {
        canStartOver,
        onHeaders,
      }).items(),
    backOff: (failures, signal) => sleep(context.clock, backoffMs(context, failures), signal),
  };
}

/**
 * Takes one request, whose answer has no keys. The client needs the right to read the whole prefix.
 */
function summarizeInNode(
  namespace: Namespace<unknown>,
  inner: string,
  since: bigint,
  limits: CallOptions,
): Promise<Summary> {
  const prefix = namespace.prefix + inner;
  const body = {
    compares: [{ prefix, operator: '<', revision: String(since + 1n) }],
    then: [{ op: 'get', prefix, limit: 0 }],
  };
  const read = (response: ResponseBody): Summary => {
    const { succeeded, results } = bodyWith<{ succeeded: boolean; results: { count: number }[] }>(
      'succeeded',
    )(response);
    return {
      revision: BigInt(stringField(response, 'revision')),
      hasNewer: !succeeded,
      count: results[0]?.count ?? 0,
    };
  };
  return namespace.request('txn', { body, isSlow: true }, read, limits);
}

/** Like a mirror, a listing has only the keys that the client may read. */
async function summarizeListing(
  namespace: Namespace<unknown>,
  prefix: string,
  since: bigint,
  limits: CallOptions,
): Promise<Summary> {
  const options = { prefix, keysOnly: true, consistency: 'linearizable', ...limits } as const;
  let first: bigint | undefined;
  let count = 0;
  for await (const { entries, revision } of listPages(namespace, options, { isUnordered: true })) {
    first ??= BigInt(revision);
    count += entries.length;
    if (entries.some((entry) => BigInt(entry.revision) > since))
      return { revision: first, hasNewer: true, count };
  }
  return { revision: first ?? since, hasNewer: false, count };
}
