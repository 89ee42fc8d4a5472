/** What `kv` loads before it runs a command. Scripts pay for that in each call. */

import { readFileSync } from 'node:fs';
import test from 'ava';
import { startProxiedNode } from '../../client/proxied-node.js';
import { longTest } from '../../support/size.js';
import { kv, startKv } from './kv.js';

longTest('kv get loads neither TLS nor the other built-in modules that it does not use', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  await kv(t, address, ['set', 'k', 'v']);
  const report = `process.on('exit',()=>console.error(process.moduleLoadList.join()))`;
  const NODE_OPTIONS = `--import=data:text/javascript,${report}`;
  const { stdout, stderr } = await startKv(t, address, ['get', 'k'], { NODE_OPTIONS }).done;
  t.is(String(stdout), 'v');
  const loaded = stderr.split(',').map((line) => line.replace('NativeModule ', ''));
  const watched = ['http', 'https', 'tls', 'crypto', 'dns', 'readline'];
  t.deepEqual(
    watched.filter((name) => loaded.includes(name)),
    ['http'],
  );
});

test('the programs are ASCII, which V8 holds in one byte per character', (t) => {
  for (const name of ['kv.cjs', 'kv-server.js'])
    t.is(/\P{ASCII}.*/u.exec(readFileSync(`dist/bundle/${name}`, 'utf8'))?.[0], undefined, name);
});
