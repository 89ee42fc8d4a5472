import test from 'ava';
import { startCluster } from '../../../support/cluster.js';
import { gatewayFor } from '../../../apps/gateway/fake-node.js';

const WRITES = 60;

/** The values that a key has had, from this revision to the last one written. */
async function history(url: string, fromRevision: string): Promise<string[]> {
  const stop = new AbortController();
  const path = `/watch?key=counted&fromRevision=${fromRevision}`;
  const { body } = await fetch(url + path, { signal: stop.signal });
  const decoder = new TextDecoder();
  let text = '';
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    text += decoder.decode(chunk, { stream: true });
    if (text.includes(`"value":"${WRITES}"`)) break;
  }
  stop.abort();
  return [...text.matchAll(/"value":"(\d+)"/g)].map(([, value = '']) => value);
}

test.serial('three nodes whose leader is killed: every write succeeds, and is applied once', async (t) => {
  const cluster = await startCluster(t);
  const nodes = cluster.ids.map((id) => cluster.addresses(id).http);
  const url = await gatewayFor(t, nodes, { timeout: 20_000, attemptTimeoutMs: 3000 });
  const leader = await cluster.leader();
  const put = (value: number): Promise<Response> =>
    fetch(`${url}/kv/counted`, { method: 'PUT', body: JSON.stringify({ value: String(value) }) });
  const { revision } = (await (await put(0)).json()) as { revision: string };
  let killed: Promise<void> | undefined;
  for (let n = 1; n <= WRITES; n += 1) {
    if (n === 10) killed = cluster.kill9(leader);
    t.is((await put(n)).status, 200);
  }
  await killed;
  const values = Array.from({ length: WRITES + 1 }, (_, n) => String(n));
  t.deepEqual(await history(url, revision), values);
  t.like(await (await fetch(`${url}/get?key=counted`)).json(), { value: String(WRITES) });
});
