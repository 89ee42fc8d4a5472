import { PATHS } from '../../../api/paths.js';
import { HEADERS } from '../../../api/types.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import { peersOf, testNodes } from '../startup/nodes.js';
import { longTest } from '../../support/size.js';

longTest('the fingerprint that a session stores does not depend on a password', async (t) => {
  const nodes = await testNodes(t, 1);
  const node = nodes[0]!;
  node.start(peersOf(nodes));
  await node.waitForResponse(PATHS.status, ({ text }) => text.includes(`"stateFormat":${STATE_FORMAT}`));
  const url = `http://${node.address}`;
  const opened = await fetch(url + PATHS.openSession, { method: 'POST' });
  const { clientId } = (await opened.json()) as { clientId: string };
  const headers = { [HEADERS.session]: `${clientId}/0/0` };
  const statuses: number[] = [];
  for (const password of ['the first password', 'the second password', null]) {
    const body = JSON.stringify({ password });
    statuses.push((await fetch(`${url}/auth/users/alice`, { method: 'PUT', headers, body })).status);
  }
  t.deepEqual(statuses, [200, 200, 409]);
});
