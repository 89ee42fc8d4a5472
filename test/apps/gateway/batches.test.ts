/** The SDK's batches through the gateway, when the leader goes silent. */

import { PATHS } from '../../../api/paths.js';
import { BinaryWriter, OP_KINDS } from '../../../api/pipeline-codec.js';
import { USER_AGENT } from '../../../client/transport/http-transport.js';
import { startFaultyNetwork } from '../../client/faulty-network.js';
import { createGateway } from '../../robustness/simulation/swarm/servers/gateway.js';
import { longTest } from '../../support/size.js';

async function silenceLeader() {
  const { network } = await startFaultyNetwork();
  const gateway = createGateway({ endpoints: network.endpoints }, network.platform);
  const post = (url: string, headers: Record<string, string>, body: string | Uint8Array) => {
    const request = { method: 'POST', url, headers, socket: {}, body: Buffer.from(body) };
    return network.run(gateway(request, new AbortController().signal));
  };
  const json = { 'content-type': 'application/json' };
  for (let writes = 0; writes < 3; writes += 1) await post(PATHS.set, json, '{"key":"a","value":"1"}');
  const { value } = await post('/sessions', json, '');
  const { clientId } = JSON.parse(String(value!.body)) as { clientId: string };
  network.silence(network.leader);
  network.requests.length = 0;
  return { network, post, clientId: Number(clientId) };
}

for (const bytes of [10, 20_000])
  longTest(
    `the gateway leaves a silent leader for a batch of the SDK, with values of ${bytes} bytes`,
    async (t) => {
      const { network, post, clientId } = await silenceLeader();
      const writer = new BinaryWriter();
      writer.session(clientId, 0);
      for (const number of [0, 1]) writer.op(OP_KINDS.set, number, `k${number}`, 'v'.repeat(bytes));
      const batch = writer.end();
      const headers = { 'content-type': 'application/octet-stream', 'user-agent': USER_AGENT };

      const first = await post(PATHS.pipeline, headers, batch);
      t.true(first.ms < 1000, `${first.ms} ms`);
      t.like(JSON.parse(String(first.value!.body)), { code: 'timeout', outcome: 'unknown', retryable: true });
      t.deepEqual(network.receivers(PATHS.pipeline), [network.leader], 'the SDK repeats it, not the gateway');

      const second = await post(PATHS.pipeline, headers, batch);
      t.is(second.value?.status, 200);
      t.true(second.ms < 300, `${second.ms} ms`);
    },
  );

longTest('the gateway keeps waiting for a pipeline that may have no session', async (t) => {
  const { network, post } = await silenceLeader();
  network.delayMs = ({ origin }) => (origin === network.leader ? 5000 : 0);
  const body = JSON.stringify({ ops: [{ op: 'set', key: 'k', value: 'v' }] });
  const { value } = await post(PATHS.pipeline, { 'content-type': 'application/json' }, body);
  t.is(value?.status, 200);
  t.is(network.receivers(PATHS.pipeline).length, 1);
});
