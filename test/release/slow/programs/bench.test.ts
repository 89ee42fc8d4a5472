/** What the benchmarks read from the kernel, and their commands. */

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { trackCpu } from '../../../../scripts/bench/probes/cpu.js';
import { diskBytes, processUse } from '../../../../scripts/bench/probes/processes.js';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { onLinux } from '../../../support/needs.js';
import { temporaryDirectory } from '../../../server/process.js';

onLinux('another busy process is reported as other load, a server is not', async (t) => {
  const busy = spawn(process.execPath, ['-e', 'process.stdout.write("on"); for (;;);'], { stdio: 'pipe' });
  t.teardown(() => busy.kill('SIGKILL'));
  await once(busy.stdout, 'data');
  const pid = busy.pid ?? 0;
  const endAsOther = trackCpu([]);
  const endAsServer = trackCpu([pid]);
  const before = processUse(pid).cpuSeconds;
  const used = (): number => processUse(pid).cpuSeconds - before;
  // Waits for CPU time, since the wall-clock time depends on other load.
  while (used() < 0.5) await new Promise((resolve) => setImmediate(resolve));
  const [asOther, asServer] = [endAsOther(), endAsServer()];
  if (asOther === undefined || asServer === undefined) throw new Error('there is no /proc');
  t.true(asOther.others * asOther.seconds >= 0.4, `${asOther.others} of ${asOther.seconds} s`);
  t.is(asOther.servers, 0);
  t.true(asServer.servers * asServer.seconds >= 0.4, `${asServer.servers} of ${asServer.seconds} s`);
  t.true(asServer.others < asOther.others);
});

test('the disk usage of a directory', (t) => {
  const dir = temporaryDirectory(t);
  t.is(diskBytes(path.join(dir, 'none')), 0);
  writeFileSync(path.join(dir, 'file'), 'x'.repeat(100_000));
  t.true(diskBytes(dir) >= 100_000);
});

test('each benchmark lists its options, and the manual names it', (t) => {
  const run = (...args: string[]) =>
    spawnSync(process.execPath, [path.join(ROOT, 'dist/scripts/bench/main.js'), ...args], {
      encoding: 'utf8',
    });
  const page = readFileSync(path.join(ROOT, 'docs/internals/benchmarks.md'), 'utf8');
  const names = run('unknown').stderr.trim().split('the names are ')[1]!.split(', ');
  for (const name of names.filter((one) => one !== 'throughput')) {
    t.true(page.includes(`npm run bench -- ${name}`), name);
    if (name !== 'report')
      t.true(run(name, '--help').stdout.startsWith(`Usage: npm run bench -- ${name}`), name);
  }
  t.is(run('--unknown').status, 1);
});
