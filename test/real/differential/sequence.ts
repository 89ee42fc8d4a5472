/** Random sequences of steps. They depend on their seed alone, not on any answer. */

import { Random } from '../../../apps/testing/random.js';
import { KvRequests, LEASE_IDS } from './kv-requests.js';
import { EVENTS, type Fields, Revision, type Step } from './step.js';
import { SENTINEL_ID } from './watch-stream.js';

export const ROOT = { name: 'root', password: 'root-password' } as const;

const STEP_COUNT = 400;
/** Passwords are slow to hash on purpose, so few sequences have users. */
const AUTH_CHANCE = 0.125;
const USERS = ['alice', 'bob'];
const ROLES = ['one', 'two', 'three'];
const UNKNOWN_MEMBER = 12_345;

type Choices = readonly (readonly [weight: number, create: () => Step | readonly Step[]])[];

const call = (method: string, request: Fields = {}): Step => ({ method, request });
const as = (user: string, step: Step): Step => ({ ...step, user });

export function createSequence(seed: number): readonly Step[] {
  const random = new Random(seed);
  const kv = new KvRequests(random);
  const hasAuth = random.chance(AUTH_CHANCE);
  const steps = hasAuth ? enableAuth(random, kv) : [];
  const common = [...keyCalls(kv), ...leaseCalls(random, kv), ...maintenanceCalls(random, kv)];
  const choices = hasAuth
    ? callsOfUsers(random, kv, common)
    : [...common, ...watchCalls(random, kv), ...concurrencyCalls(random, kv), ...oversizedCalls(random)];
  while (steps.length < STEP_COUNT) steps.push(...choose(random, choices));
  return hasAuth ? revokeBeforeRegrant(steps) : [...steps, call(EVENTS)];
}

/** Of several permissions with one key, etcd may keep one beside the grant that replaces it. */
function revokeBeforeRegrant(steps: readonly Step[]): readonly Step[] {
  const endsByKey = new Map<string, Set<unknown>>();
  return steps.flatMap((step) => {
    const { name: role, perm } = step.request as { name?: string; perm?: Fields };
    if (perm === undefined) return step;
    const { key, range_end: end = '' } = perm;
    const id = JSON.stringify([role, key]);
    const ends = endsByKey.get(id) ?? new Set();
    const isAmbiguous = ends.has(end) && ends.size > 1;
    endsByKey.set(id, ends.add(end));
    const revoke = { ...step, ...call('Auth/RoleRevokePermission', { role, key, range_end: end }) };
    return isAmbiguous ? [revoke, step] : step;
  });
}

function choose(random: Random, choices: Choices): readonly Step[] {
  let left = random.next() * choices.reduce((sum, [weight]) => sum + weight, 0);
  const chosen = choices.find(([weight]) => (left -= weight) < 0);
  return [chosen?.[1]() ?? []].flat();
}

function keyCalls(kv: KvRequests): Choices {
  return [
    [25, () => call('KV/Put', kv.put())],
    [25, () => call('KV/Range', kv.range())],
    [5, () => call('KV/DeleteRange', kv.deleteRange())],
    [25, () => call('KV/Txn', kv.txn())],
  ];
}

/** No lease expires during a sequence. */
function leaseCalls(random: Random, kv: KvRequests): Choices {
  const grant = (ID: unknown, TTL: number): Step => call('Lease/LeaseGrant', { ID, TTL });
  const unusualTtl = (): number => random.pick([-1, 0, 1, 2, 9_000_000_000, 9_000_000_001]);
  return [
    [4, () => grant(random.pick([0, ...LEASE_IDS]), random.pick([600, 86_400]))],
    [0.2, () => [grant(7, unusualTtl()), call('Lease/LeaseRevoke', { ID: 7 })]],
    [1, () => call('Lease/LeaseRevoke', { ID: kv.lease() })],
    [1, () => call('Lease/LeaseKeepAlive', { ID: kv.lease() })],
    [2, () => call('Lease/LeaseTimeToLive', { ID: kv.lease(), keys: random.chance(0.7) })],
    [0.5, () => call('Lease/LeaseLeases')],
  ];
}

function maintenanceCalls(random: Random, kv: KvRequests): Choices {
  const others = [
    ...['Status', 'Alarm', 'Hash', 'Defragment', 'Downgrade'].map((name) => call(`Maintenance/${name}`)),
    call('Maintenance/Alarm', { action: 2, memberID: UNKNOWN_MEMBER, alarm: 1 }),
    call('Maintenance/MoveLeader', { targetID: UNKNOWN_MEMBER }),
    call('Cluster/MemberList', { linearizable: true }),
    call('Cluster/MemberAdd', { peerURLs: ['no URL'] }),
    call('Cluster/MemberRemove', { ID: UNKNOWN_MEMBER }),
    call('Cluster/MemberPromote', { ID: UNKNOWN_MEMBER }),
    call('Cluster/MemberUpdate', { ID: UNKNOWN_MEMBER, peerURLs: ['no URL'] }),
    call('Auth/AuthStatus'),
  ];
  const compact = (): Step => call('KV/Compact', { revision: kv.revision(), physical: random.chance(0.3) });
  return [
    // What a lagging watch misses by a compaction would depend on timing.
    [0.7, () => [call(EVENTS), compact()]],
    [0.5, () => call('Maintenance/HashKV', { revision: random.chance(0.3) ? 0 : kv.revision() })],
    [0.7, () => random.pick(others)],
  ];
}

function watchCalls(random: Random, kv: KvRequests): Choices {
  let created = 0;
  const create = (): Step => {
    created += 1;
    const id = random.pick([0, 0, 0, 0, 0, 0, 100 + created, 100 + created, SENTINEL_ID]);
    return call('Watch/Watch', { create_request: { ...kv.watch(), watch_id: id } });
  };
  const cancel = (): Step => {
    const id = random.integer(0, created) + random.pick([0, 0, 100]);
    return call('Watch/Watch', { cancel_request: { watch_id: id } });
  };
  return [
    [3, create],
    [0.5, () => [call(EVENTS), cancel()]],
  ];
}

/** Each name has one contender, so that no call waits. */
function concurrencyCalls(random: Random, kv: KvRequests): Choices {
  let count = 0;
  const contender = () => {
    const [name, lease] = [`name\xff${(count += 1)}`, random.pick(LEASE_IDS)];
    return { name, lease, key: `${name}/${lease.toString(16)}` };
  };
  const lock = (): readonly Step[] => {
    const { name, lease, key } = contender();
    const take = call('Lock/Lock', { name, lease });
    return [
      take,
      ...(random.chance(0.03) ? [take] : []),
      call('KV/Range', { key }),
      call('Lock/Unlock', { key }),
    ];
  };
  const elect = (): readonly Step[] => {
    const { name, lease, key } = contender();
    const leader = (back: number): Fields => ({ name, key, lease, rev: new Revision(back) });
    return [
      call('Election/Campaign', { name, lease, value: kv.value() }),
      call('Election/Observe', { name }),
      call('Election/Proclaim', { leader: leader(random.pick([0, 0, 1])), value: kv.value() }),
      call('Election/Leader', { name }),
      call('Election/Resign', random.chance(0.1) ? {} : { leader: leader(random.integer(0, 1)) }),
      call('KV/DeleteRange', { key }),
    ];
  };
  return [
    [0.5, lock],
    [0.3, elect],
  ];
}

function oversizedCalls(random: Random): Choices {
  const reads = (length: number): Fields[] => Array.from({ length }, () => ({ request_range: { key: 'a' } }));
  return [
    [0.02, () => call('KV/Put', { key: 'a', value: 'v'.repeat(1_600_000) })],
    [0.02, () => call('KV/Put', { key: 'k'.repeat(random.pick([4096, 4097])) })],
    [0.05, () => call('KV/Txn', { success: reads(random.pick([128, 129, 1001])) })],
  ];
}

const passwordOf = (name: string): Fields => ({ name, password: `${name}-password` });
const login = (name: string): Step => call('Auth/Authenticate', passwordOf(name));

function grantPermission(random: Random, kv: KvRequests, name: string): Step {
  const permType = random.chance(0.01) ? 1 : random.pick([0, 2, 2]);
  return call('Auth/RoleGrantPermission', { name, perm: { permType, ...kv.keys(0.8) } });
}

function enableAuth(random: Random, kv: KvRequests): Step[] {
  return [
    ...[call('Auth/AuthEnable'), call('Auth/UserAdd', ROOT), call('Auth/AuthEnable')],
    call('Auth/UserGrantRole', { user: ROOT.name, role: 'root' }),
    ...ROLES.flatMap((name) => [call('Auth/RoleAdd', { name }), grantPermission(random, kv, name)]),
    ...USERS.flatMap((user) => [
      call('Auth/UserAdd', passwordOf(user)),
      call('Auth/UserGrantRole', { user, role: random.pick(ROLES) }),
    ]),
    ...[call('Auth/AuthEnable'), ...[ROOT.name, ...USERS].map(login)],
  ];
}

function callsOfUsers(random: Random, kv: KvRequests, common: Choices): Choices {
  const anybody = (): string => (random.chance(0.03) ? 'nobody' : random.pick([ROOT.name, ...USERS]));
  const mostlyRoot = (): string => (random.chance(0.85) ? ROOT.name : anybody());
  const admin = adminCalls(random, kv);
  // Only etcd lets everybody make these calls, after which the sequence can't go on.
  const needsRoot = ({ method }: Step): boolean =>
    /LeaseGrant|LeaseRevoke|Compact/.test(method) && random.chance(0.9);
  const calls = (choices: Choices, user: string): readonly Step[] =>
    choose(random, choices).flatMap((step) =>
      step.method === EVENTS ? [] : as(needsRoot(step) ? ROOT.name : user, step),
    );
  return [
    [75, () => calls(common, anybody())],
    [20, () => calls(admin, mostlyRoot())],
    [4, () => as(anybody(), call('Watch/Watch', { create_request: kv.keys() }))],
    [0.3, () => login(random.pick(USERS))],
    [0.2, () => call('Auth/Authenticate', { name: anybody(), password: 'wrong' })],
    [0.1, () => [...['Disable', 'Enable'].map((to) => as('root', call(`Auth/Auth${to}`))), login('root')]],
  ];
}

function adminCalls(random: Random, kv: KvRequests): Choices {
  const user = (): string => (random.chance(0.1) ? random.pick(['unknown', '']) : random.pick(USERS));
  const role = (): string => (random.chance(0.1) ? random.pick(['unknown', '']) : random.pick(ROLES));
  const revoke = (): readonly Step[] => {
    const [name, keys] = [role(), kv.keys()];
    return [
      ...(random.chance(0.6) ? [call('Auth/RoleGrantPermission', { name, perm: keys })] : []),
      call('Auth/RoleRevokePermission', { role: name, ...keys }),
    ];
  };
  const recreate = (name: string): readonly Step[] => [
    call('Auth/UserDelete', { name }),
    call('Auth/UserAdd', random.chance(0.5) ? passwordOf(name) : { name, options: { no_password: true } }),
  ];
  const unusual = [
    call('Auth/UserDelete', { name: 'root' }),
    call('Auth/UserRevokeRole', { name: 'root', role: 'root' }),
    call('Auth/RoleDelete', { role: 'root' }),
    call('Auth/RoleGet', { role: 'root' }),
    call('Auth/RoleGrantPermission', { name: 'one' }),
    call('Auth/UserAdd', ROOT),
    call('Auth/AuthEnable'),
  ];
  return [
    [6, () => grantPermission(random, kv, role())],
    [2, revoke],
    [3, () => call('Auth/RoleGet', { role: role() })],
    [3, () => call('Auth/UserGrantRole', { user: user(), role: role() })],
    [1, () => call('Auth/UserRevokeRole', { name: user(), role: role() })],
    [2, () => call('Auth/UserGet', { name: user() })],
    [1, () => call(random.pick(['Auth/UserList', 'Auth/RoleList', 'Auth/AuthStatus']))],
    [1, () => call('Auth/RoleAdd', { name: role() })],
    [0.03, () => call('Auth/RoleAdd', { name: 'a role' })],
    [0.3, () => call('Auth/RoleDelete', { role: role() })],
    [0.2, () => recreate(user())],
    [0.2, () => call('Auth/UserChangePassword', passwordOf(user()))],
    [1, () => random.pick(unusual)],
  ];
}
