import dns from 'node:dns';
import test from 'ava';
import { LOOPBACK_HOST } from '../../../../scripts/launcher/loopback.js';
import { NO_CREDENTIALS } from '../../../../server/common/credentials.js';
import { askStatus } from '../../../../server/rpc/ask-status.js';
import { waitFor } from '../../../support/wait-for.js';
import { testNodes, type TestNode } from '../../../server/startup/nodes.js';

const DOMAIN = '.slow.invalid';
const LOOKUP_MS = 1200;

const nameOf = ({ id, address }: TestNode): string => address.replace(LOOPBACK_HOST, id + DOMAIN);

test('nodes form and join a cluster although DNS takes longer than their calls may', async (t) => {
  const { lookup } = dns;
  // No name server is asked: an address resolves to itself.
  const slowLookup = (host: string, ...rest: unknown[]): void => {
    const answerWith = (name: string): void => void Reflect.apply(lookup, dns, [name, ...rest]);
    if (host.endsWith(DOMAIN)) setTimeout(answerWith, LOOKUP_MS, LOOPBACK_HOST);
    else answerWith(host);
  };
  Object.assign(dns, { lookup: slowLookup });
  t.teardown(() => void Object.assign(dns, { lookup }));

  const nodes = await testNodes(t, 3);
  const [joiner, ...founders] = nodes as [TestNode, ...TestNode[]];
  const peers = founders.map((node) => ({
    id: node.id,
    raft: nameOf(node),
    rpc: nameOf(node),
    http: nameOf(node),
  }));
  for (const node of founders) node.start({ peers });
  const { id: nodeID, address: bindAddr, dataDir } = joiner;
  joiner.settings = { raft: { nodeID, bindAddr, dataDir, advertisedAddr: nameOf(joiner) } };
  joiner.start({ join: founders.map(nameOf) });
  await Promise.all(nodes.map((node) => node.waitUntilReady()));

  await Promise.all(nodes.map((node) => node.waitForResponse('/get?key=a', ({ status }) => status === 404)));
  const ask = () => askStatus(nameOf(joiner), NO_CREDENTIALS, 1000).then(Boolean, () => false);
  await t.notThrowsAsync(waitFor('the status, asked by name', ask));
});
