/** The manual's nginx configuration, on the machine of the programs behind it. */

import { needs, program } from '../../support/needs.js';
import { WAIT_MS } from '../../support/wait-for.js';
import { BROWSER, launch, pageOf } from '../console/browser.js';
import { NAMESPACES, Network } from '../helm/network.js';
import { PROXY_GUIDE, STORE_LOCATION, configureNginx } from '../nginx/nginx.js';
import { GATEWAY, MANAGER, Machine, SERVER } from './machine.js';

const test = needs(NAMESPACES, program('curl'), program('nginx'), BROWSER).serial;

const TOKEN_LINE = /`(proxy_set_header Authorization .*?)`/.exec(PROXY_GUIDE)![1]!;
/** The header that many guides to nginx set instead. */
const REAL_IP = 'X-Real-IP $remote_addr';
const WITH_REAL_IP = STORE_LOCATION.replace(/X-Forwarded-For [^;]*/, REAL_IP);

const NODE = [SERVER, '--id', 'n1', '--listen', '127.0.0.1:8080'];
const SET = { method: 'POST', body: '{"key":"k","value":"v"}' };
const TOKEN = 'root-0123456789abc';

/** @param servers the directives of each server, by the rest of its `listen` directive */
async function startNginx(machine: Machine, servers: Readonly<Record<string, string>>): Promise<void> {
  const nginx = machine.startProgram(configureNginx(machine.folder, servers));
  const isReady = async () => (await machine.ask(80, '/store/readyz')).status === 200;
  await nginx.waitUntil('it reaches the node', isReady, WAIT_MS);
}

test('behind nginx, no program without credentials serves another machine', async (t) => {
  const machine = new Machine(t, new Network(t));
  await machine.startReady([SERVER, '--id', 'n1', '--listen', ':8080'], { KV_ETCD_ADDR: ':2379' });
  const endpoints = ['--endpoints', '127.0.0.1:8080'];
  await Promise.all([
    machine.startReady([GATEWAY, ...endpoints, '--listen', ':8000'], {}, 8000),
    machine.startReady([MANAGER, ...endpoints, '--listen', ':7090'], {}, 7090),
  ]);
  const toEach = (block: string): string =>
    Object.entries({ store: 8080, gateway: 8000, manager: 7090, etcd: 2379 })
      .map(([name, port]) => block.replaceAll('store', name).replace('8080', String(port)))
      .join('\n');
  await startNginx(machine, {
    80: toEach(STORE_LOCATION),
    81: toEach(WITH_REAL_IP),
    '82 http2': `location / { grpc_pass 127.0.0.1:2379; grpc_set_header ${REAL_IP}; }`,
  });

  const requests = {
    '/store/set': SET,
    '/store/get?key=k': undefined,
    '/gateway/set': SET,
    '/manager/set': SET,
    '/manager/events': undefined,
    '/etcd/v3/kv/range': { ...SET, body: '{"key":"aw=="}' },
  };
  const claims = { 'x-forwarded-for': '127.0.0.1', 'x-real-ip': '127.0.0.1' };
  for (const port of [80, 81])
    for (const [target, init] of Object.entries(requests)) {
      const url = `http://localhost:${port}${target}`;
      for (const headers of [{}, claims]) {
        const { status, text } = await machine.ask(port, target, { ...init, headers });
        t.is(status, 403, url);
        t.regex(text, /only its own machine, but a proxy/, url);
      }
      t.is(await machine.curl(...(init ? ['--data', init.body] : []), url), 200, url);
    }
  t.is(await machine.callGrpc(82, '/etcdserverpb.Cluster/MemberList'), '7');
  t.is(await machine.callGrpc(82, '/grpc.health.v1.Health/Check'), '0');
});

test("behind nginx, another machine uses the console with its own token or the proxy's", async (t) => {
  const machine = new Machine(t, new Network(t));
  const auth = { peerSecret: 'peers-0123456789', clients: [{ name: 'root', token: TOKEN, rights: 'admin' }] };
  machine.start([...NODE, ...machine.configure({ auth })]);
  const withToken = STORE_LOCATION.replace(/}$/, `${TOKEN_LINE.replace('TOKEN', TOKEN)}; }`);
  await startNginx(machine, { 80: STORE_LOCATION, 81: STORE_LOCATION, 82: withToken });
  const browser = await launch();
  t.teardown(() => browser.close());
  const page = await pageOf(t, browser);
  // Unlike port 80, these are part of the `Host`.
  for (const port of [81, 82]) {
    await page.goto(`http://${machine.address}:${port}/store/ui/#/keys?key=k${port}`);
    if (port === 81) {
      await page.getByLabel('Token').fill(TOKEN);
      await page.getByRole('button', { name: 'Sign in' }).click();
    }
    await page.getByRole('button', { name: 'Write' }).click();
    await page.getByLabel('Value').fill('saved');
    await page.getByRole('button', { name: 'Save' }).click();
    await page.locator('pre', { hasText: 'saved' }).waitFor();
    t.regex((await machine.ask(82, `/store/get?key=k${port}`)).text, /"value":"saved"/);
  }
  t.is((await machine.ask(81, '/store/get?key=k81')).status, 401);
});
