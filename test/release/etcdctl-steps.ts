/** The etcdctl commands to run on etcd and on quorumkv; each list runs in order, on one cluster. */

import type { Step } from './etcdctl.js';

const of = (line: string, input?: string): Step => {
  return { args: line.split(' '), ...(input !== undefined && { input }) };
};

const KEYS: readonly Step[] = [
  of('put a 1'),
  of('put a 2 -w json'),
  of('put a 3 --prev-kv'),
  of('put b 1'),
  of('put c/1 x'),
  of('put c/2 y'),
  of('put b --ignore-value'),
  of('put nothing --ignore-value'),
  of('get a'),
  of('get a -w json'),
  of('get a -w fields'),
  of('get missing -w json'),
  of('get a --print-value-only'),
  of('get a --hex'),
  of('get c/ --prefix'),
  of('get c/ --prefix --keys-only'),
  of('get a c'),
  of('get b --from-key -w json'),
  of('get a z --limit 2 -w json'),
  of('get a z --order DESCEND'),
  of('get a z --sort-by MODIFY --order DESCEND --keys-only'),
  of('get a z --sort-by VERSION --keys-only'),
  of('get a z --sort-by VALUE --limit 3'),
  of('get a --consistency s'),
  of('get a --consistency x'),
  of('txn', 'value("a") = "3"\nversion("b") > "1"\n\nput a 4\nget a\ndel b\n\nput a 5\n\n'),
  of('txn', 'mod("a") = "1"\n\nput a 4\n\nget a\nget b\n\n'),
  of('txn -w json', 'create("d") = "0"\n\nput d 1\n\nget d\n\n'),
  of('txn', 'create("d") = "0"\n\nput d 1\n\nget d\n\n'),
  of('txn', '\nput e 1\nput e 2\n\n\n'),
  of('del a --prev-kv'),
  of('del a'),
  of('del c/ --prefix'),
  of('get a z --keys-only'),
];

const RANGES: readonly Step[] = [
  of('put a 1'),
  of('put b 1'),
  of('put c 1'),
  of('put c 2'),
  of('del a c'),
  of('put a 3'),
  of('del a --prefix --prev-kv'),
  of('txn', '\nget a --prefix\nput d 1\ndel c --from-key\n\n\n'),
  of('del a --from-key'),
];

const REVISIONS: readonly Step[] = [
  of('put r 1'),
  of('put r/1 1 -w json'),
  of('put r 2'),
  of('put r/2 1'),
  of('put r/1 2'),
  of('get r --rev <revision>'),
  of('get r --prefix --rev <revision>'),
  of('get r --prefix --rev <revision> --keys-only'),
  of('get r --prefix --rev <revision> --order DESCEND --limit 1'),
  of('get r/2 --rev <revision>'),
  of('del r --prefix'),
  of('get r --prefix --rev <revision> -w fields'),
  of('get r --prefix'),
  of('get r --rev 999999999999999'),
  { ...of('watch r --prefix --rev <revision> --prev-kv'), until: 30 },
];

/** No output says that a watch has started, so it names the revision from which it follows. */
const watchDuring = (target: string, until: number, writes: readonly string[]): readonly Step[] => [
  of('put start 1 -w json'),
  { ...of(`watch ${target} --rev <next>`), until, meanwhile: writes.map((write) => of(write)) },
];

const WATCHES: readonly Step[] = [
  ...watchDuring('w', 9, ['put w 1', 'put x 1', 'put w 2', 'del w']),
  ...watchDuring('w --prefix -w json', 1, ['put w/1 1']),
  ...watchDuring('w --prefix -w json', 1, ['del w/1']),
  ...watchDuring('v z', 6, ['put u 1', 'put v 1', 'put z 1', 'put y 1']),
  ...watchDuring('w --prev-kv', 8, ['put w 3', 'put w 4']),
  { ...of('watch w --rev 1'), until: 15 },
];

const LEASES: readonly Step[] = [
  of('lease list'),
  of('lease grant 100'),
  of('lease revoke 1234'),
  of('lease timetolive 1234'),
  of('lease keep-alive --once 1234'),
  of('put l 1 --lease 1234'),
  of('lease grant 100'),
  of('put l 1 --lease <lease>'),
  of('get l -w json'),
  of('lease timetolive <lease> --keys'),
  of('lease keep-alive --once <lease>'),
  of('lease list'),
  of('put l 2 --ignore-lease'),
  of('lease revoke <lease>'),
  of('get l'),
];

const LOCKS: readonly Step[] = [
  of('lock l echo locked'),
  { ...of('elect e one'), until: 2, meanwhile: [{ ...of('elect -l e'), until: 2 }] },
];

const CLUSTER: readonly Step[] = [
  of('endpoint health'),
  of('member list'),
  of('alarm list'),
  of('alarm disarm'),
  of('defrag'),
  of('snapshot save snapshot.db'),
  of('member remove 1234'),
  of('move-leader 1234'),
];

const as = (user: string, line: string): Step => of(`--user ${user} ${line}`);

const USERS: readonly Step[] = [
  of('auth enable'),
  of('role add app'),
  of('role add app'),
  of('role list'),
  of('role grant-permission app readwrite app/ --prefix'),
  of('role grant-permission app read other/ --prefix'),
  of('role grant-permission none read other/ --prefix'),
  of('role get app'),
  of('role get none'),
  of('role revoke-permission app other/ --prefix'),
  of('role revoke-permission app other/ --prefix'),
  of('user add alice:secret'),
  of('user add alice:secret'),
  of('user add bob --no-password'),
  of('user grant-role alice app'),
  of('user grant-role alice none'),
  of('user get alice'),
  of('user get alice --detail'),
  of('user get none'),
  of('user list'),
  of('user passwd alice --interactive=false', 'new-secret\n'),
  of('user add root:secret'),
  of('auth enable'),
  of('role add root'),
  of('role grant-permission root readwrite foo'),
  of('user grant-role root root'),
  of('auth enable'),
  of('put app/1 x'),
  as('alice:secret', 'put app/1 x'),
  as('alice:new-secret', 'put app/1 x'),
  as('alice:new-secret', 'get app/ --prefix'),
  as('alice:new-secret', 'put other x'),
  as('alice:new-secret', 'del app --prefix'),
  as('alice:new-secret', 'role list'),
  as('root:secret', 'put other x'),
  as('root:secret', 'user revoke-role alice app'),
  as('root:secret', 'user revoke-role alice app'),
  as('alice:new-secret', 'get app/1'),
  as('root:secret', 'user delete bob'),
  as('root:secret', 'user delete bob'),
  as('root:secret', 'role delete app'),
  as('root:secret', 'role delete app'),
  as('root:secret', 'auth disable'),
  of('get other'),
];

export const LISTS: Readonly<Record<string, readonly Step[]>> = {
  keys: KEYS,
  ranges: RANGES,
  revisions: REVISIONS,
  watches: WATCHES,
  leases: LEASES,
  locks: LOCKS,
  users: USERS,
  cluster: CLUSTER,
};
