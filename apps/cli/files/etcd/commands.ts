/** `kv import --from-etcd` and `kv export --to-etcd`. */

import { existsSync } from 'node:fs';
import { hideSecrets } from '../../../../api/secrets.js';
import { numericId } from '../../../../api/etcd/numeric-id.js';
import { PATHS } from '../../../../api/paths.js';
import { EXIT, readTlsOptions, type Context } from '../../context.js';
import { getFrom, tryEndpoints, urlOf } from '../../http.js';
import { printable, printLine, warn } from '../../output.js';
import { checkSource } from './check-source.js';
import { Connection } from './connection.js';
import { copyKeys, move, type Moved, type Tally } from './move.js';
import { EtcdSource } from './sources/etcd-source.js';
import { openSnapshot } from './sources/snapshot-source.js';
import type { Source, Target } from './stores.js';
import { ClusterTarget } from './targets/cluster-target.js';
import { EtcdTarget } from './targets/etcd-target.js';
import { UserCopier, type CopiedUsers } from './user-copier.js';

/**
 * The default revision gap. A running source reports its revision, but etcd may have served writes
 * for a day after a snapshot.
 */
const LIVE_BUMP = 1;
const SNAPSHOT_BUMP = 10_000_000;
const EXPORT_CONCURRENCY = 8;

export interface MoveFlags {
  readonly follow?: boolean;
  readonly replace?: boolean;
  readonly dropTtls?: boolean;
  /** PEM files. */
  readonly etcdCa?: string;
  readonly etcdCert?: string;
  readonly etcdKey?: string;
}

export interface FromEtcdFlags extends MoveFlags {
  readonly check: boolean;
  readonly keysOnly?: boolean;
  readonly concurrency: number;
  readonly bumpRevision?: number;
}

type Outcome = Moved & Partial<CopiedUsers> & Pick<CopiedUsers, 'todo'>;

export function importFromEtcd(given: Context, from: string, flags: FromEtcdFlags): Promise<number> {
  return withSignal(given, flags, async (context) => {
    const startedMs = performance.now();
    const source = await openSource(context, from, flags);
    try {
      const result = await importSource(context, source, flags);
      const elapsedMs = Math.round(performance.now() - startedMs);
      const { keys, ...rest } = result;
      const perSecond = Math.round((keys * 1000) / Math.max(elapsedMs, 1));
      const text = `imported ${keys} entries (${rest.bytes} bytes) in ${(elapsedMs / 1000).toFixed(1)} s, ${perSecond} per second`;
      const verdict = 'revision' in result ? `\n${describe(result, source.name)}` : '';
      await printLine(context.format, { imported: keys, ...rest, elapsedMs, perSecond }, text + verdict);
      return 'revision' in result && !result.isComplete ? EXIT.error : EXIT.done;
    } finally {
      await source.close();
    }
  });
}

async function importSource(
  context: Context,
  source: Source,
  flags: FromEtcdFlags,
): Promise<Outcome | Tally> {
  const target = new ClusterTarget(context);
  const isLive = source instanceof EtcdSource;
  const isAdmin = flags.keysOnly !== true;
  const obstacle = isAdmin ? await target.findObstacle() : undefined;
  if (obstacle !== undefined)
    throw new Error(
      `${obstacle} to copy users, leases and revisions; to copy only the keys that have no ` +
        'lease, add --keys-only',
    );
  if (isAdmin && isLive && (await target.isSameAs(source)))
    throw new Error('--from-etcd points to this quorumkv cluster; pass the client URL of an etcd member');
  if (flags.follow === true) await checkEmpty(target, flags);
  if (flags.check) await checkSource(context, source, { isAdmin, replace: flags.replace === true });
  if (!isAdmin) return copyKeys(source, target, flags.concurrency);
  const copier = new UserCopier(context);
  const copyUsers = () => copyAccess(context, source, copier, flags);
  // Users are also copied early, so that the operator can finish them while etcd still serves.
  if (flags.follow === true) for (const step of (await copyUsers()).todo) warn(`before you switch: ${step}`);
  const { bumpRevision = isLive ? LIVE_BUMP : SNAPSHOT_BUMP } = flags;
  const moved = await move(context, source, target, { ...flags, bumpRevision });
  return { ...moved, ...(await copyUsers()) };
}

/** Users that etcd does not enforce stay behind, since anybody may have created them. */
async function copyAccess(
  context: Context,
  source: Source,
  copier: UserCopier,
  { etcdCert }: MoveFlags,
): Promise<CopiedUsers> {
  const auth = await source.auth();
  const copied = auth.status === 'enabled' ? await copier.copy(auth) : { users: 0, roles: 0, todo: [] };
  const todo = [...copied.todo];
  if (auth.status === 'hidden')
    todo.push(
      'users and roles were not copied, because etcd shows them only to root; create them with ' +
        '"kv auth"',
    );
  const isClosed = auth.status !== 'disabled' || etcdCert !== undefined;
  if (isClosed && (await admitsEverybody(context)))
    todo.push(
      'the cluster allows anonymous access, but etcd does not; set auth.peerSecret on every ' +
        'node, run "kv-server --add-admin NAME", and then "kv auth enable"',
    );
  else if (!(source instanceof EtcdSource) && (await admitsEverybody(context)))
    warn(
      'the cluster allows anonymous access; a snapshot does not show whether etcd required ' +
        'client certificates',
    );
  return { ...copied, todo };
}

export function exportToEtcd(given: Context, to: string, flags: MoveFlags): Promise<number> {
  return withSignal(given, flags, async (context) => {
    const connection = connectToEtcd(context, to, flags);
    const source = new EtcdSource('the cluster', await connectToCluster(context));
    try {
      const target = new EtcdTarget(connection);
      await checkEmpty(target, flags);
      if (flags.dropTtls !== true) await refuseExpiringKeys(context);
      const options = { ...flags, concurrency: EXPORT_CONCURRENCY, bumpRevision: LIVE_BUMP };
      const isClosed = flags.etcdCert !== undefined || (await connection.requiresLogin());
      const todo =
        isClosed || (await admitsEverybody(context))
          ? []
          : [
              'etcd allows anonymous access, but the cluster does not; create users in etcd, and ' +
                'run "etcdctl auth enable"',
            ];
      const moved = { ...(await move(context, source, target, options)), todo };
      const { keys, ...rest } = moved;
      await printLine(
        context.format,
        { exported: keys, ...rest },
        `exported ${keys} entries\n${describe(moved, source.name)}`,
      );
      return moved.isComplete ? EXIT.done : EXIT.error;
    } finally {
      connection.close();
      await source.close();
    }
  });
}

/** The signal also ends the watch and the wait for Enter when the command has failed. */
async function withSignal(
  context: Context,
  { follow }: MoveFlags,
  command: (context: Context) => Promise<number>,
): Promise<number> {
  if (follow === true && context.isPrompt)
    throw new Error('--follow waits for Enter; run it in a shell, not at the kv prompt');
  const end = new AbortController();
  try {
    return await command({ ...context, signal: AbortSignal.any([context.signal, end.signal]) });
  } finally {
    end.abort();
  }
}

function describe(
  { leases, revision, isComplete, users = 0, roles = 0, todo }: Outcome,
  source: string,
): string {
  const lines = [`copied ${leases} leases; revisions continue at ${revision}`];
  if (users + roles > 0) lines.push(`copied ${users} users and ${roles} roles`);
  if (!isComplete)
    lines.push(
      `don't switch: ${source} changed during the copy; stop its writers and use --replace, or ` +
        'use --follow',
    );
  else if (todo.length > 0) lines.push("don't switch yet: the keys are complete, but these steps remain");
  else lines.push(`it is safe to switch, as long as nothing writes to ${source} again`);
  return [...lines, ...todo.map((step) => `- ${printable(step)}`)].join('\n');
}

async function checkEmpty(target: Target, { replace }: MoveFlags): Promise<void> {
  if (replace === true || (await target.isEmpty())) return;
  throw new Error(`${target.name} already has keys; use --replace to delete all its keys and leases first`);
}

async function openSource(context: Context, from: string, flags: MoveFlags): Promise<Source> {
  if (/^https?:/i.test(from)) return new EtcdSource('etcd', connectToEtcd(context, from, flags));
  if (!existsSync(from))
    throw new Error(`${hideSecrets(from)} is neither a file nor an etcd URL; use the form http://host:2379`);
  if (flags.follow === true) throw new Error('--follow needs the URL of a running etcd, not a file');
  return openSnapshot(from, context.signal);
}

function connectToEtcd({ timeoutMs, signal }: Context, address: string, flags: MoveFlags): Connection {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:')
    throw new Error(`${hideSecrets(address)} is not an etcd URL; use the form http://host:2379`);
  const { etcdCa, etcdCert, etcdKey } = flags;
  if ((etcdCert === undefined) !== (etcdKey === undefined))
    throw new Error('pass both --etcd-cert and --etcd-key');
  if (url.protocol === 'http:' && (etcdCa ?? etcdCert) !== undefined)
    throw new Error('certificates need an etcd URL with https://');
  const tls = readTlsOptions('--etcd-', { ca: etcdCa, cert: etcdCert, key: etcdKey });
  const remedy =
    url.protocol === 'http:'
      ? 'pass the client URL of an etcd member, with https:// if it uses TLS'
      : 'pass the client URL of an etcd member, and check --etcd-ca, --etcd-cert and --etcd-key';
  return new Connection({ url, tls, timeoutMs, signal, remedy });
}

async function connectToCluster(context: Context): Promise<Connection> {
  const { client, access, endpoints, timeoutMs, signal } = context;
  const { members, leader, clusterId } = await client.cluster.status({ signal });
  const serving = members.filter(({ etcd }) => etcd !== undefined);
  const address = (serving.find(({ id }) => id === leader?.id) ?? serving[0])?.etcd;
  if (address === undefined) throw new Error('--to-etcd reads through the etcd API; set etcd.addr on a node');
  const url = new URL(`${urlOf(endpoints[0] ?? address, '/', access).protocol}//${address}`);
  const remedy = "this is a node's etcd.addr, which may require --cert and --key";
  const options = { url, tls: access.tls, timeoutMs, signal, remedy };
  // An advertised address gets the token only after it has named the right cluster.
  const anonymous = new Connection(options);
  const { header } = await anonymous.call('Maintenance/Status', {}).finally(() => anonymous.close());
  if (Number(header?.cluster_id) !== numericId(clusterId ?? ''))
    throw new Error(
      `from this machine, ${address} reaches a different cluster; run kv on a machine that can ` +
        'reach the nodes',
    );
  return new Connection({ ...options, token: access.auth?.token });
}

async function refuseExpiringKeys({ client, signal }: Context): Promise<void> {
  for await (const { key, ttlMs } of client.list({ keysOnly: true, signal })) {
    if (ttlMs === undefined) continue;
    throw new Error(
      `nothing was copied, because keys with their own TTL instead of a lease, such as ${key}, ` +
        'would never expire in etcd; delete them, or add --drop-ttls to copy them anyway',
    );
  }
}

/** Whether a node answers a request without credentials. */
function admitsEverybody(context: Context): Promise<boolean> {
  const { ca } = context.access.tls ?? {};
  const anonymous = {
    ...context,
    access: { ...context.access, auth: undefined, tls: context.access.tls && { ...(ca && { ca }) } },
  };
  return tryEndpoints(
    anonymous,
    'could not check whether the cluster requires credentials',
    async (endpoint, ms) => {
      const { status } = await getFrom(anonymous, endpoint, PATHS.auth, ms);
      if (![200, 401, 403].includes(status)) throw new Error(`status ${status}`);
      return status === 200;
    },
  );
}
