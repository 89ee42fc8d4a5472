/** Keyv itself on its store. A read finds the last write, and `clear` empties one namespace. */

import { Keyv } from 'keyv';
import { KeyvQuorum } from '../../../../../client/adapters/keyv.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';

const HOUR_MS = 3_600_000;

export const keyv: Actor = {
  name: 'keyv',
  weight: 0.6,
  cases: ['cleared a namespace of Keyv'],
  run: (context) => context.repeat(4, () => useCaches(context)),
};

/** With new namespaces each time, since a write that has failed may still take effect. */
async function useCaches(context: ActorContext): Promise<void> {
  const [name, value] = [context.nextValue(), context.nextValue()];
  const open = (namespace: string) =>
    new Keyv<string>({ store: new KeyvQuorum(context.kv), namespace, throwOnErrors: true });
  // One name begins with the other.
  const [cleared, kept] = [open(name), open(`${name}-kept`)];
  const call = <T>(what: string, send: () => Promise<T>) => context.call(what, send, { isPatient: true });
  const sets = await Promise.all(
    [cleared, kept].map((cache) => call('set of Keyv', () => cache.set('key', value, HOUR_MS))),
  );
  if (sets.some((set) => 'error' in set) || 'error' in (await call('clear of Keyv', () => cleared.clear())))
    return;
  const [gone, found] = await Promise.all(
    [cleared, kept].map((cache) => call('get of Keyv', () => cache.get('key'))),
  );
  invariant(gone?.value === undefined, `an entry of Keyv outlives a clear: in ${name}`);
  invariant(
    found?.outcome !== 'applied' || found.value === value,
    `an entry of Keyv is lost: in ${name}-kept`,
  );
  context.reached('cleared a namespace of Keyv');
}
