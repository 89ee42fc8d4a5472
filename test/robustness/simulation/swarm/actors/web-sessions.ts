/** Uses the stores for sessions and for rate limits, as the requests of a web application do. */

import { promisify } from 'node:util';
import { rateLimitStore } from '../../../../../client/adapters/rate-limit.js';
import { expressSessionStore } from '../../../../../client/adapters/session.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';

const HOUR_MS = 3_600_000;
const PATIENT = { isPatient: true };

export const webSessions: Actor = {
  name: 'web-sessions',
  async run(context) {
    await Promise.all([context.repeat(4, () => visit(context)), countHits(context)]);
  },
};

/** A request that saves its session during the logout must not bring it back. */
async function visit(context: ActorContext): Promise<void> {
  const store = expressSessionStore(context.kv, { Store: Object });
  const id = context.nextValue();
  const session = (minutes: number) => ({
    user: id,
    cookie: { expires: new Date(Date.now() + HOUR_MS + minutes * 60_000) },
  });
  const save = () =>
    context.call('save a session', () => promisify(store.set.bind(store))(id, session(0)), PATIENT);
  const load = () =>
    context.call(
      'load a session',
      () => promisify(store.get.bind(store))(id) as Promise<{ user: string } | null>,
      PATIENT,
    );
  if ('error' in (await save())) return;
  const loaded = await load();
  invariant('error' in loaded || loaded.value?.user === id, `a session is lost: ${id}`);
  await context.call('touch a session', () => promisify(store.touch.bind(store))(id, session(5)), PATIENT);
  const [logout] = await Promise.all([
    context.call('destroy a session', () => promisify(store.destroy.bind(store))(id), PATIENT),
    context.sleep(context.random.between(0, 5)).then(save),
  ]);
  invariant(
    'error' in logout || ((await load()).value ?? null) === null,
    `a session outlives its logout: ${id}`,
  );
}

async function countHits(context: ActorContext): Promise<void> {
  const store = rateLimitStore(context.kv);
  store.init({ windowMs: HOUR_MS });
  let [least, most] = [0, 0];
  await context.repeat(8, async () => {
    const { outcome, value } = await context.call('count a hit', () => store.increment('visitor'), PATIENT);
    if (outcome !== 'not-applied') most += 1;
    if (value === undefined) return;
    invariant(
      value.totalHits > least && value.totalHits <= most,
      `a hit is not counted once: ${value.totalHits} after ${least}`,
    );
    least = value.totalHits;
  });
}
