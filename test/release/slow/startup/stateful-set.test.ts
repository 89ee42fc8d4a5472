/** When a pod must not leave. `test/release/helm.test.ts` scales a real StatefulSet. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import { LOOPBACK_HOST } from '../../../../scripts/launcher/loopback.js';
import { certificates } from '../../../support/certificates.js';
import { fileWith, temporaryDirectory } from '../../../server/process.js';
import { peersOf, TestNode, testNodes } from '../../../server/startup/nodes.js';

test('a pod leaves its cluster only if the API server says that it was scaled away', async (t) => {
  const { ca, certFile, keyFile } = await certificates(t);
  let answer: readonly [status: number, body: object] = [200, { spec: { replicas: 2 } }];
  const requests = new Set<string>();
  const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile) };
  const api = createServer(tls, ({ url, headers }, response) => {
    requests.add(`${url} ${headers.authorization}`);
    response.writeHead(answer[0]).end(JSON.stringify(answer[1]));
  });
  await once(api.listen(0, LOOPBACK_HOST), 'listening');
  t.teardown(() => api.close());
  const serviceAccountDir = temporaryDirectory(t);
  for (const [name, text] of Object.entries({ token: 'of-the-pod', namespace: 'ns', 'ca.crt': ca }))
    fileWith(serviceAccountDir, text, name);
  const apiServer = `https://${LOOPBACK_HOST}:${(api.address() as AddressInfo).port}`;

  const pods = (await testNodes(t, 2)).map(
    ({ address, dataDir }, at) => new TestNode(`kv-${at}`, address, dataDir),
  );
  const [first, second] = pods;
  const cluster = peersOf([first!]);
  for (const pod of pods) {
    pod.settings = { kubernetes: { statefulSet: 'kv', apiServer, serviceAccountDir } };
    pod.start(cluster);
    t.teardown(() => pod.stop());
  }
  await first!.waitForVoters(2);

  // A restart, a pause, a deleted StatefulSet, and a missing right.
  for (answer of [answer, [200, { spec: {} }], [404, {}], [403, {}]] as const) {
    await second!.restart(cluster);
    await second!.waitUntilReady();
  }
  const log = second!.log.join('');
  t.notRegex(log, /was removed from the cluster/);
  t.regex(
    log,
    /kv-1 is stopping without leaving the cluster.* returned 403; .* get statefulsets\/scale for kv/,
  );

  answer = [200, { spec: { replicas: 1 } }];
  await second!.stop();
  await first!.waitForVoters(1);
  t.deepEqual([...requests], ['/apis/apps/v1/namespaces/ns/statefulsets/kv/scale Bearer of-the-pod']);
});
