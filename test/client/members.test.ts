/** A client whose endpoints go away one after the other, until all members have been replaced. */

import { setTimeout } from 'node:timers/promises';
import test from 'ava';
import { PATHS } from '../../api/paths.js';
import { systemPlatform } from '../../client/platform.js';
import { NodePool } from '../../client/nodes/pool.js';
import { longTest } from '../support/size.js';
import { clientOf, SHORT_ATTEMPTS } from './helpers.js';
import {
  broken,
  found,
  granted,
  hung,
  ok,
  problem,
  refusing,
  scripted,
  written,
  type Scripted,
  type Step,
} from './scripted-server.js';

const membersAt = (...nodes: readonly Scripted[]): Step =>
  ok({ members: nodes.map(({ address }) => ({ id: address, http: address })), waitingFor: null });

const hints = (index: number, leader?: Scripted) => ({
  headers: { 'kv-members': String(index) },
  ...(leader !== undefined && { leader: leader.address }),
});

/** Uses one step for requests for the members, and another for everything else. */
const either =
  (members: Step, other: Step): Step =>
  (response, seen, socket) =>
    (seen.path === PATHS.members ? members : other)(response, seen, socket);

const memberRequests = ({ seen }: Scripted) => seen.filter(({ path }) => path === PATHS.members).length;
const calls = ({ seen }: Scripted) =>
  seen.filter(({ path }) => path !== PATHS.members && path !== PATHS.livez).length;

test('discovered members are used when the endpoint has failed', async (t) => {
  const newcomer = await scripted(t);
  newcomer.script(either(membersAt(newcomer), found('from the newcomer', hints(5))));
  const endpoint = await scripted(t);
  endpoint.script(either(membersAt(endpoint, newcomer), found('v', hints(5))));
  const client = clientOf(t, endpoint.address);
  t.is(await client.get('k'), 'v');
  // Probed in the background, before any call needs it.
  await newcomer.arrived(1);
  t.is(memberRequests(newcomer), 1);
  await endpoint.stop();
  t.is(await client.get('k'), 'from the newcomer');
});

test('a larger KV-Members triggers a refresh of the members, the same one does not', async (t) => {
  const newcomer = await scripted(t);
  newcomer.script(either(membersAt(newcomer), found('from the newcomer', hints(9))));
  const endpoint = await scripted(t);
  endpoint.script(either(membersAt(endpoint), found('v', hints(5))));
  const client = clientOf(t, endpoint.address);
  await client.get('k');
  await endpoint.arrived(2);
  for (let again = 0; again < 10; again += 1) await client.get('k');
  t.is(memberRequests(endpoint), 1);
  endpoint.script(either(membersAt(endpoint, newcomer), found('v', hints(9))));
  await client.get('k');
  await newcomer.arrived(1);
  t.is(memberRequests(endpoint), 2);
  await endpoint.stop();
  t.is(await client.get('k'), 'from the newcomer');
});

test('a failed node triggers a refresh from another one', async (t) => {
  const newcomer = await scripted(t);
  newcomer.script(either(membersAt(newcomer), found('from the newcomer', hints(5))));
  const [first, second] = [await scripted(t), await scripted(t)];
  const members = membersAt(first, second);
  for (const node of [first, second]) node.script(either(members, found('v', hints(5, first))));
  const client = clientOf(t, [first.address, second.address]);
  await client.get('k');
  await first.arrived(2);
  // No header reports the change.
  second.script(either(membersAt(second, newcomer), found('v', hints(5))));
  await first.stop();
  await client.get('k');
  await newcomer.arrived(1);
  await second.stop();
  t.is(await client.get('k'), 'from the newcomer');
});

test('the last leader named by a stopping node is used', async (t) => {
  const successor = await scripted(t, found('from the successor'));
  const endpoint = await scripted(t, problem('shutting-down', { leader: successor.address }));
  const client = clientOf(t, endpoint.address);
  t.is(await client.get('k'), 'from the successor');
  t.is(calls(endpoint), 1);
});

test('unreachable members do no harm', async (t) => {
  const nowhere = await refusing();
  const endpoint = await scripted(t);
  const members = ok({ members: [{ id: 'n1', http: nowhere }], waitingFor: null });
  endpoint.script(either(members, found('v', hints(5))));
  const client = clientOf(t, endpoint.address);
  for (let again = 0; again < 10; again += 1) t.is(await client.get('k'), 'v');
});

test('a node without a port is no member to call', (t) => {
  const nodes = new NodePool(['http://app:3000'], systemPlatform);
  nodes.setMembers(['127.0.0.1:0', 'other:8080'], 5);
  t.deepEqual(nodes.origins, ['http://app:3000', 'http://other:8080']);
});

test('no call waits for a leader with an unreachable address', async (t) => {
  const unreachable = await scripted(t, hung);
  const endpoint = await scripted(t);
  const members = ok({ members: [{ id: 'n2', http: unreachable.address }], waitingFor: null });
  endpoint.script(either(members, written('7', hints(5, unreachable))));
  endpoint.scriptSessions(granted('1', hints(5, unreachable)));
  const client = clientOf(t, endpoint.address);
  for (let again = 0; again < 10; again += 1) await client.set('k', 'v');
  await unreachable.arrived(1);
  await client.set('k', 'v');
  t.is(calls(endpoint), 11);
  t.is(calls(unreachable), 0);
});

longTest('a leader that was unreachable is used once it answers', async (t) => {
  const leader = await scripted(t);
  leader.script(broken, either(membersAt(leader), found('from the leader', hints(5, leader))));
  const endpoint = await scripted(t);
  endpoint.script(either(membersAt(leader), found('forwarded', hints(5, leader))));
  const client = clientOf(t, endpoint.address);
  while ((await client.get('k')) === 'forwarded') await setTimeout(10);
  t.is(memberRequests(leader), 2);
});

longTest('an endpoint that hangs is tried again in the background, not by calls', async (t) => {
  const hanging = await scripted(t, hung);
  const endpoint = await scripted(t);
  endpoint.script(either(membersAt(hanging, endpoint), found('v', hints(5))));
  const client = clientOf(t, [hanging.address, endpoint.address], { retry: SHORT_ATTEMPTS });
  const read = () => client.get('k', { consistency: 'stale' });
  while (calls(hanging) === 0) await read();
  // Longer than its pause.
  const endMs = performance.now() + 1_500;
  while (performance.now() < endMs) {
    await read();
    await setTimeout(10);
  }
  t.is(calls(hanging), 1);
});

test('a server without member lists is not asked for them again', async (t) => {
  const [first, second] = [await scripted(t, found()), await scripted(t, found())];
  const client = clientOf(t, [first.address, second.address]);
  await client.get('k');
  await first.stop();
  await client.get('k');
  t.is(memberRequests(first) + memberRequests(second), 0);
});

test('a response without members changes nothing', async (t) => {
  const endpoint = await scripted(t);
  endpoint.script(either(ok({ members: 'none' }), found('v', hints(5))));
  const client = clientOf(t, endpoint.address);
  await client.get('k');
  await endpoint.arrived(2);
  t.is(await client.get('k'), 'v');
});
