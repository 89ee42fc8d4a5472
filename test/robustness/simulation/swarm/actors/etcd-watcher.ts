/**
 * A watch of etcd's API that moves from node to node, and resumes as etcd's own client does: after
 * its last event, or after the last revision that a node has reported as progress. It must skip and
 * repeat nothing, also of transactions with several events.
 */

import { decode, encode } from '../../../../../api/etcd/codec.js';
import type { Received } from '../../../../../api/etcd/messages.js';
import type { Transport } from '../../../../../client/transport/transport.js';
import { indexOfRevision } from '../../../../../state-machine/kv/layout/etcd-revision.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { WATCH_PATH } from '../servers/etcd.js';
import { etcdOriginOf } from '../servers/servers.js';

const PAUSE_MS = 300;

export const etcdWatcher: Actor = {
  name: 'etcd-watcher',
  weight: 0.7,
  cases: ['a watch of etcd resumed', 'a watch of etcd made progress'],
  async run(context) {
    const { kv, random } = context;
    // In an empty store, a watch would resume before the history.
    if ('error' in (await context.set('first'))) return;
    const watch = new EtcdWatch(context, `${context.prefix}keys/`);
    const following = watch.follow().catch((error: unknown) => context.swarm.cluster.fail(error));
    await context.until('a watch of etcd', () => watch.hasBegun || watch.isOver);
    await context.repeat(8, () => {
      const atomic = kv.atomic().set('keys/a', context.nextValue());
      if (random.chance(0.5)) atomic.set('keys/b', context.nextValue());
      else atomic.delete('keys/b');
      // The watch learns of this one only as progress.
      return Promise.all([context.call('commit', (options) => atomic.commit(options)), context.set('other')]);
    });
    await context.until('an event of etcd', () => watch.isOver || watch.hasAll);
    watch.isOver = true;
    await following;
  },
};

class EtcdWatch {
  isOver = false;
  readonly #context: ActorContext;
  readonly #prefix: string;
  readonly #transport: Transport;
  /** The etcd revision at which it resumes; 0 until a node has confirmed it. */
  #startRevision = 0;
  #events = 0;

  constructor(context: ActorContext, prefix: string) {
    this.#context = context;
    this.#prefix = prefix;
    this.#transport = context.tenant.createTransport('etcd-watcher');
  }

  get hasBegun(): boolean {
    return this.#startRevision > 0;
  }

  get hasAll(): boolean {
    return this.#events === this.#listChanges().length;
  }

  /** Whatever ends a stream, it opens another. So only a compaction excuses a missing event. */
  async follow(): Promise<void> {
    while (!this.isOver) {
      for await (const response of this.#open()) this.#receive(response);
      await this.#context.sleep(PAUSE_MS);
    }
  }

  /** Until the end of the active time, it may ask a member that is behind or cut off. */
  async *#open(): AsyncGenerator<Received<'WatchResponse'>, void> {
    const { random, tenant, swarm, isActive } = this.#context;
    const members = swarm.cluster.hostList.filter(({ membership }) => membership !== 'outside');
    const origin = etcdOriginOf((isActive ? undefined : swarm.cluster.leader()) ?? random.pick(members));
    const lastsMs = random.between(200, 2000);
    const stop = new AbortController();
    swarm.cluster.world.after(lastsMs, () => stop.abort());
    const create_request = {
      key: Buffer.from(this.#prefix),
      range_end: Buffer.from(`${this.#prefix}~`),
      start_revision: this.#startRevision,
      progress_notify: true,
    };
    const request = {
      origin,
      url: origin + WATCH_PATH,
      headers: tenant.token === undefined ? {} : { token: tenant.token },
      body: () => encode('WatchRequest', { create_request }),
      phaseMs: lastsMs,
      signal: stop.signal,
    };
    const exchange = await this.#transport.stream(request);
    if (exchange.kind !== 'streaming') return;
    const chunks = exchange.chunks[Symbol.asyncIterator]();
    for (;;) {
      const next = await chunks.next().catch(() => undefined);
      if (next === undefined || next.done === true) return;
      const bytes = Buffer.from(Buffer.from(next.value).toString(), 'base64');
      yield decode('WatchResponse', bytes) as Received<'WatchResponse'>;
    }
  }

  #receive({ header, created, canceled, compact_revision, events }: Received<'WatchResponse'>): void {
    const context = this.#context;
    const revision = Number(header?.revision);
    if (canceled) {
      // A node that has joined may lack the history, and etcd's clients ask no other.
      this.isOver ||= compact_revision > 0;
    } else if (created) {
      if (this.hasBegun) context.reached('a watch of etcd resumed');
      else this.#startRevision = revision + 1;
    } else if (events.length === 0) {
      invariant(revision + 1 >= this.#startRevision, `a watch of etcd goes back: to ${revision}`);
      this.#startRevision = revision + 1;
      context.reached('a watch of etcd made progress');
    }
    for (const { kv } of events) {
      const [key, at] = [Buffer.from(kv?.key ?? []).toString(), Number(kv?.mod_revision)];
      const change = this.#listChanges()[this.#events];
      invariant(
        change?.key === key &&
          change.revision === indexOfRevision(at) &&
          (change.value ?? '') === Buffer.from(kv?.value ?? []).toString(),
        `a watch of etcd skips or repeats an event: it has ${key} at ${indexOfRevision(at)}, and not ${change?.key} at ${change?.revision}`,
      );
      this.#events += 1;
      this.#startRevision = at + 1;
    }
  }

  #listChanges() {
    return this.#context.swarm.ledger.changes.filter(({ key }) => key.startsWith(this.#prefix));
  }
}
