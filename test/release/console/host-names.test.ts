/** The console under a host name, below a path of an application that has a login of its own. */

import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import express from 'express';
import { generate } from 'selfsigned';
import type * as Embedded from '../../../server/embedded/index.js';
import { needs } from '../../support/needs.js';
import { BROWSER, launch } from '../../real/console/browser.js';

const { startNode } = (await import(import.meta.resolve('quorumkv/node'))) as typeof Embedded;

needs(BROWSER)('the console works under its own names, and explains others', async (t) => {
  const listen = async (server: Server): Promise<number> => {
    t.teardown(() => server.close().closeAllConnections());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  };
  const app = express();
  const { cert, private: key } = await generate([{ name: 'commonName', value: 'kv.company.test' }]);
  const port = await listen(createServer(app));
  const secure = `https://kv.company.test:${await listen(createHttpsServer({ cert, key }, app))}`;
  const [listed, unknown] = [`http://listed.company.test:${port}`, `http://kv.company.test:${port}`];
  const node = await startNode({ raft: { nodeID: 'a' }, http: { cors: [listed] } }, { temporary: true });
  t.teardown(() => node.stop());
  app.use('/admin/store', node.handler('/admin/store', { fullAccess: true }));
  app.use('/parsed', express.text(), node.handler('/parsed', { fullAccess: true }));
  app.get('/wiki', (_request, response) => void response.send('<p>A page of another site</p>'));
  const browser = await launch();
  t.teardown(() => browser.close());
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  const post = (url: string, name: string) =>
    page.evaluate(`fetch('${url}', { method: 'POST', mode: 'no-cors', referrerPolicy: 'origin', body: '{"key":"${name}","value":""}' })
      .then((response) => response.text())`);

  for (const [name, origin] of Object.entries({ secure, listed })) {
    await page.goto(`http://other.test:${port}/wiki`);
    await post(`${origin}/admin/store/set`, 'from another site');
    await page.evaluate(`location.href = '${origin}/admin/store#/keys'`);
    await page.getByRole('link', { name: 'Overview' }).waitFor();
    t.regex(String(await post('../set', `${name}-key`)), /"success":true/);
    await page.reload();
    await page.getByText(`${name}-key`).waitFor();
  }
  t.is(await node.kv.count(), 2);
  t.regex(String(await post('/parsed/set', 'parsed')), /mount this handler before body parsers/);

  await page.goto(`${unknown}/admin/store`);
  t.true((await page.innerText('body')).includes(`cors: ['${unknown}']`));
  await node.stop();
  t.is((await page.goto(`${secure}/admin/store/metrics`))?.status(), 502);
});
