/**
 * Keeps a mirror of keys that it changes. The mirror must always show one revision, and after
 * `sync` every acknowledged write. A watch with `initial` must begin with one revision too.
 */

import { isDeepStrictEqual } from 'node:util';
import { codecs } from '../../../../../client/codec.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { drawOptions, OPTIONS } from '../draws/options.js';

const KEYS = ['a', 'b', 'c', 'd'];

const sorted = (entries: Iterable<readonly [string, string]>) =>
  [...entries].sort(([a], [b]) => (a < b ? -1 : 1));

export const mirror: Actor = {
  name: 'mirror',
  async run(context) {
    const { kv, random } = context;
    const change = (): Promise<unknown> => {
      const [one = '', other = ''] = random.shuffled(KEYS);
      if (random.chance(0.5)) return context.set(one);
      const write = context.expectWrite(one);
      return context.call(
        'commit',
        (options) => kv.atomic().set(one, write.value).delete(other).commit(options),
        { writes: [write] },
      );
    };
    await Promise.all([
      context.repeat(15, change),
      follow(context),
      followValid(context),
      restart(context),
      context.repeat(2, () => load(context)),
    ]);
  },
};

async function follow(context: ActorContext): Promise<void> {
  const { kv, prefix, swarm } = context;
  const { ledger } = swarm;
  await context.sleepUpTo(0.4);
  const { value: copy } = await context.call('mirror', () => kv.mirror(''), { isPatient: true });
  if (copy === undefined) return;
  let shown = 0;
  const check = (): void => {
    const revision = Number(copy.revision);
    const isRight = revision >= shown && isDeepStrictEqual(sorted(copy), ledger.list(prefix, revision));
    if (!isRight)
      swarm.cluster.fail(
        new Error(
          `a mirror differs from the log: at ${revision}, after ${shown}, it has ${sorted(copy).join(' ')}`,
        ),
      );
    shown = revision;
  };
  check();
  copy.onChange(check);
  await context.repeat(4, async () => {
    const written = ledger.changes.findLast(({ key }) => key.startsWith(prefix))?.revision ?? 0;
    if ('error' in (await context.call('sync', (options) => copy.sync(options)))) return;
    check();
    invariant(shown >= written, `a read is stale: a mirror is at ${shown} after sync, and not at ${written}`);
  });
  await context.until('its mirror', () => isDeepStrictEqual(sorted(copy), ledger.list(prefix)));
  await copy.close();
}

/** Only a key whose value is invalid may show an earlier one. */
async function followValid(context: ActorContext): Promise<void> {
  const { client, prefix, random, swarm } = context;
  if (random.chance(0.5)) return;
  const isValid = (value: string): boolean => Buffer.from(value).reduce((sum, byte) => sum + byte, 0) % 3 > 0;
  const decode = (bytes: Uint8Array): string => {
    const value = codecs.string.decode(bytes);
    if (isValid(value)) return value;
    throw new Error('the value is invalid');
  };
  const strict = client.namespace(prefix, { codec: { ...codecs.string, decode } });
  const open = () => strict.mirror('', { onDecodeError: () => undefined });
  const { value: copy } = await context.call('mirror', open, { isPatient: true });
  if (copy === undefined) return;
  let before = new Map(copy);
  copy.onChange(() => {
    const expected = swarm.ledger
      .list(prefix, Number(copy.revision))
      .map(([key, value]) => [key, isValid(value) ? value : before.get(key)])
      .filter(([, value]) => value !== undefined);
    if (!isDeepStrictEqual(sorted(copy), expected))
      swarm.cluster.fail(
        new Error(`a mirror differs from the log: at ${copy.revision}, in its last valid values`),
      );
    before = new Map(copy);
  });
  await context.until('the end', () => !context.isActive);
  await copy.close();
}

/** A mirror that starts from its cache or from a stale read must not pass for a current one. */
async function restart(context: ActorContext): Promise<void> {
  const { kv, prefix, random, swarm } = context;
  const { ledger } = swarm;
  let text: string | undefined;
  let saved: unknown;
  const cache = { load: () => text, save: (next: string) => (text = next) };
  await context.repeat(4, async () => {
    const written = ledger.changes.findLast(({ key }) => key.startsWith(prefix))?.revision ?? 0;
    const before = text;
    // A short limit makes the first load fail, also in a run without faults.
    const timeoutMs = text !== undefined && random.chance(0.5) ? 1 : undefined;
    const options = { cache, timeoutMs, ...drawOptions(OPTIONS.MirrorOptions, random) };
    const { value: copy } = await context.call('mirror', () => kv.mirror('', options), { isPatient: true });
    if (copy === undefined) return;
    const check = (isCurrent: boolean): void => {
      const revision = Number(copy.revision);
      invariant(
        !isCurrent || revision >= written,
        `a read is stale: a new mirror is at ${revision}, and not at ${written}`,
      );
      const isCached = revision === 0 && isDeepStrictEqual(sorted(copy), saved);
      if (isCached) context.reached('a mirror started from its cache');
      invariant(
        isCached || isDeepStrictEqual(sorted(copy), ledger.list(prefix, revision)),
        `a mirror differs from the log: at ${revision}, after its start`,
      );
    };
    check(copy.isConnected);
    if (timeoutMs === undefined)
      check(!('error' in (await context.call('sync', (limits) => copy.sync(limits)))));
    await copy.close();
    if (text !== before) saved = sorted(copy);
  });
}

async function load(context: ActorContext): Promise<void> {
  const { kv, prefix, swarm } = context;
  const { ledger } = swarm;
  const since = ledger.revision;
  const read = async () => {
    const watch = kv.watch({ prefix: '' }, { initial: true });
    const entries: [string, string][] = [];
    for await (const { key, value } of watch.existing()) entries.push([key, value]);
    await watch.return?.();
    return entries;
  };
  const { value } = await context.call('existing', read, { isPatient: true, readsHistory: true });
  if (value === undefined) return;
  const revisions = [
    since,
    ...ledger.changes.flatMap(({ key, revision }) =>
      revision > since && key.startsWith(prefix) ? revision : [],
    ),
  ];
  invariant(
    revisions.some((revision) => isDeepStrictEqual(value, ledger.list(prefix, revision))),
    () =>
      `a read differs from the log: the existing entries ${value.join(' ')} are of no revision since ${since}`,
  );
}
