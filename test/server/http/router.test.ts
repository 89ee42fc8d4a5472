import test from 'ava';
import { assertProblem, emptyMetrics, exchange, startNode } from './harness.js';

test('a path matches only as the table spells it', async (t) => {
  const { url } = await startNode(t);
  for (const path of ['/status/', '/Status', '/%73tatus', '//status', '/cluster/Status', '/leases/1/'])
    await assertProblem(t, await fetch(url + path), 404, 'no-such-route');
});

test('a malformed escape in a key is refused, and is not taken for another key', async (t) => {
  const { url } = await startNode(t);
  const put = (key: string) => fetch(`${url}/kv/${key}`, { method: 'PUT', body: '{"value":"v"}' });
  t.like(await (await put('a/%25zz/')).json(), { key: 'a/%zz/' });
  for (const key of ['a/%zz/', '']) await assertProblem(t, await put(key), 400, 'bad-request', 'key');
});

test('a request that is refused before the routing is counted for its route', async (t) => {
  const counted: string[] = [];
  const request = (method: string, route: string, status: number) =>
    void counted.push(`${method} ${route} ${status}`);
  const { url } = await startNode(t, { metrics: { ...emptyMetrics(), request } });
  await fetch(`${url}/kv/a`, { headers: { Origin: 'https://other.example' } });
  await fetch(`${url}/set`, { method: 'POST', headers: { 'Content-Range': 'bytes 0-1/2' } });
  await fetch(`${url}/leases/1`, { method: 'PUT' });
  await fetch(`${url}/nothing`);
  t.deepEqual(counted, ['GET /kv/{key} 403', 'POST /set 400', 'PUT /leases/{id} 405', 'GET other 404']);
});

test("the probes answer HAProxy's OPTIONS as they answer GET, without credentials", async (t) => {
  const clients = [{ name: 'app', sha256: '0'.repeat(64), rights: 'read' }] as const;
  const { port, service } = await startNode(t, { auth: { clients } });
  const ask = (path: string) => exchange(t, port, `OPTIONS ${path} HTTP/1.0\r\n\r\n`);
  for (const path of ['/readyz', '/livez', '/health']) t.regex(await ask(path), /^HTTP\/1.1 200 /, path);
  t.regex(await ask('/status'), /^HTTP\/1.1 401 /);
  service.notReady = () => 'it has no leader';
  t.regex(await ask('/readyz'), /^HTTP\/1.1 503 /);
});
