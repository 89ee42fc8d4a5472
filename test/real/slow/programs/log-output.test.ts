import { execFileSync } from 'node:child_process';
import { closeSync, constants, openSync, writeSync } from 'node:fs';
import path from 'node:path';
import { Writable } from 'node:stream';
import test from 'ava';
import { LogOutput } from '../../../../server/log-output.js';
import { kvServer, ready, seedFile, temporaryDirectory } from '../../../server/process.js';
import { onlyOn } from '../../../support/needs.js';

test('lines that nobody reads are dropped and counted', (t) => {
  const taken: string[] = [];
  let go: () => void = () => undefined;
  const stream = new Writable({
    decodeStrings: false,
    write(line: string, _, done) {
      taken.push(line);
      go = done;
    },
  });
  const output = new LogOutput(stream);
  const line = `${'x'.repeat(1023)}\n`;
  for (let at = 0; at < 3000; at += 1) output.write(line);
  t.true(stream.writableLength < 1.01 * 1024 * 1024);
  while (stream.writableLength > 0) go();
  const before = taken.length;
  output.write('next\n');
  go();
  t.regex(taken[before]!, new RegExp(`"msg":"${3000 - before} log lines were dropped`));
  t.is(taken[before + 1], 'next\n');
});

const onPosix = onlyOn('POSIX', process.platform !== 'win32');

onPosix('a node whose log nobody reads starts, serves, and ends on SIGTERM', async (t) => {
  const directory = temporaryDirectory(t);
  const { file, url } = await seedFile(directory);
  const fifo = path.join(directory, 'log');
  execFileSync('mkfifo', [fifo]);
  const pipe = openSync(fifo, constants.O_RDWR | constants.O_NONBLOCK);
  t.teardown(() => closeSync(pipe));
  t.throws(
    () => {
      for (;;) writeSync(pipe, 'x'.repeat(4096));
    },
    { code: 'EAGAIN' },
  );
  const server = kvServer(t, ['--config', file], {}, fifo);
  await Promise.race([ready(url), server.exit]);
  const headers = { 'Content-Type': 'application/octet-stream' };
  t.true((await fetch(`${url}/kv/a`, { method: 'PUT', headers, body: 'one' })).ok);
  server.kill('SIGTERM');
  t.is((await server.exit).code, 0);
});
