/** The program of "Your first job" that crashes, in a project outside of the clone. */

import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { Subprocess } from '../../../../scripts/launcher/subprocess.js';
import { blocksOf, KILLED, readPage, stepsOf } from '../../../docs/blocks.js';

test("the guide's job is killed, starts again, and charges once", async (t) => {
  const cwd = mkdtempSync(path.join(tmpdir(), 'quorumkv-killed-job-'));
  t.teardown(() => rmSync(cwd, { recursive: true }));
  mkdirSync(path.join(cwd, 'node_modules'));
  symlinkSync(ROOT, path.join(cwd, 'node_modules/quorumkv'));
  const blocks = blocksOf(readPage('docs/applications/first-job.md'));
  const at = blocks.findIndex(({ attributes }) => attributes.get('file') === 'order.mjs');
  writeFileSync(path.join(cwd, 'order.mjs'), blocks[at]!.text);

  const steps = stepsOf(blocks[at + 1]!.text);
  t.is(steps.length, 2);
  for (const { command, shown } of steps) {
    const [program, ...args] = command.split(' ');
    t.is(program, 'node');
    const lines: string[] = [];
    const run = new Subprocess([process.execPath, ...args], { cwd, onLine: (line) => lines.push(line) });
    t.teardown(() => run.signal('SIGKILL'));
    const { code, signal } = await run.ended;
    if (code !== 0) lines.push(signal === 'SIGKILL' ? KILLED : run.state);
    t.deepEqual(lines, shown);
  }
});
