/** What `kv` says only on a terminal. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { serveEvents } from '../../apps/cli/scripted-events.js';
import { clientOf } from '../../client/helpers.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { hung, ok, refusing, scripted } from '../../client/scripted-server.js';
import { needs, TERMINAL } from '../../support/needs.js';
import { run } from '../programs.js';

needs(TERMINAL).serial('no node is ready: a warning appears early on a terminal', async (t) => {
  const waiting = await scripted(t, (response, seen, socket) => {
    const step = seen.path === '/readyz' ? ok({ status: 'not-ready', reason: 'no leader is known' }) : hung;
    step(response, seen, socket);
  });
  const cases: [string, RegExp][] = [
    [await refusing(), /^kv: no node is responding yet at 127\.0\.0\.1:\d+\r\n$/],
    [`${waiting.address},${await refusing()}`, /^kv: no node is ready yet: no leader is known\r\n$/],
  ];
  for (const [endpoints, message] of cases) {
    const command = `${process.execPath} ${resolve('bin/kv.js')} get k --endpoints ${endpoints}`;
    const child = spawn('script', ['-qec', command, '/dev/null']);
    t.teardown(() => child.kill('SIGKILL'));
    const [first] = (await once(child.stdout, 'data')) as [Buffer];
    t.regex(first.toString(), message);
  }
});

needs(TERMINAL).serial('kv history shortens a long value, and says how to get it whole', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  await clientOf(t, address).set('k', `a${'😀'.repeat(3000)}`);
  const command = `${process.execPath} bin/kv.js history k --endpoints ${address}`;
  const text = await run(ROOT, ['script', '-qec', command, '/dev/null']);
  t.regex(text, /a😀{99}… \(11\.7 KiB\)[^]*long values are truncated.*--json/u);
});

needs(TERMINAL).serial('kv events list has one line for each run of calls', async (t) => {
  const { address } = await serveEvents(t);
  const list = `${process.execPath} bin/kv.js events list --endpoints ${address}`;
  const text = await run(ROOT, ['script', '-qec', `stty cols 200; ${list}; ${list} 2`, '/dev/null']);
  t.is(text.match(/(?<=^\W*T)\d/gm)?.join(''), ['0125', '25'].join(''));
  t.regex(text, /AppendEntries .* 15 calls to n2, n3 since T3; last error \(to n3\): refused/);
});
