import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { readFileSync } from 'node:fs';
import Router, { type RouterContext } from '@koa/router';
import Koa from 'koa';
import { KVClient } from 'quorumkv-client';
import { parse } from 'yaml';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { WAIT_MS } from '../../support/wait-for.js';
import { longTest } from '../../support/size.js';
import { testNodes } from './nodes.js';

const CALLS = ['POST /set', 'GET /get', 'DELETE /delete'];
/** Of each file in `configs/`: for clients, for the control plane, and for consensus. */
const PORTS = [8080, 8090, 8100, 8081, 8091, 8101, 8082, 8092, 8102];

longTest("on the nodes of configs/, a default client's calls pass got, Koa and the router", async (t) => {
  const nodes = await testNodes(t, 3);
  const addresses = [...nodes.map(({ address }) => address), ...(await freeAddresses(6))];
  for (const [at, node] of nodes.entries()) {
    const text = readFileSync(`configs/config${at + 1}.yaml`, 'utf8')
      .replaceAll(/127\.0\.0\.1:(\d+)/g, (_, port) => addresses[PORTS.indexOf(Number(port))]!)
      .replace(/data\/node\d/, node.dataDir);
    node.settings = parse(text) as object;
    node.start();
  }
  for (const node of nodes) await node.waitUntilReady();

  const [sent, contexts] = [new Set<string>(), [] as RouterContext[]];
  const onSend = (message: unknown): void => {
    const { method, url } = message as { method: string; url: string };
    sent.add(`${method} ${new URL(url).pathname}`);
  };
  subscribe('got:request:start', onSend);
  t.teardown(() => unsubscribe('got:request:start', onSend));
  const createContext = Reflect.get(Koa.prototype, 'createContext');
  Reflect.set(Koa.prototype, 'createContext', function (this: Koa, ...args: unknown[]) {
    contexts.push(Reflect.apply(createContext, this, args) as RouterContext);
    return contexts.at(-1);
  });
  t.teardown(() => Reflect.set(Koa.prototype, 'createContext', createContext));

  const use = async (options: { fastPath?: boolean }): Promise<void> => {
    const kv = new KVClient(addresses.slice(0, 3), { timeoutMs: WAIT_MS, ...options });
    t.teardown(() => kv.close());
    contexts.length = 0;
    await kv.set('colour', 'blue');
    t.is(await kv.get('colour'), 'blue');
    t.true(await kv.delete('colour'));
    const routed = contexts
      .filter(({ router, status }) => router instanceof Router && status === 200)
      .map(({ method, routerPath }) => `${method} ${String(routerPath)}`);
    for (const call of CALLS) t.true(routed.includes(call), `${call} in ${routed.join(', ')}`);
  };
  await use({ fastPath: true });
  for (const call of CALLS) t.false(sent.has(call), call);
  await use({});
  for (const call of CALLS) t.true(sent.has(call), call);
});
