import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { Command } from 'commander';
import { withLongOptions } from '../../configs/sources/long-options.js';
import { longTest } from '../support/size.js';
import { fileWith } from './fixture.js';

test('a long option may have one dash, and a value that looks like one stays', (t) => {
  const command = new Command().option('-c, --config <file>').option('--id <id>').option('--check');
  const rewrite = (line: string): string => withLongOptions(command, line.split(' ')).join(' ');
  t.is(rewrite('-config a -id=1 -check -help'), '--config a --id=1 --check --help');
  t.is(rewrite('-id -check -c -id -check'), '--id -check -c -id --check');
  t.is(rewrite('-cnode.yaml --check -other'), '-cnode.yaml --check -other');
});

longTest('kv-server takes -config and -id, and kv-manager and kv-gateway take -config', async (t) => {
  const run = (program: string, ...args: string[]) =>
    promisify(execFile)(process.execPath, [`bin/${program}.js`, ...args]);
  const file = fileWith(t, "nodes: [{ id: 1, rpcAddr: '127.0.0.1:8001' }]\n");
  t.regex((await run('kv-server', '-config', file, '-id', '1', '-check')).stdout, /nodeID: ["']?1/);
  for (const program of ['kv-manager', 'kv-gateway'])
    await t.throwsAsync(run(program, '-config', `${file}.gone`), {
      message: /node\.yaml\.gone: can't be read/,
    });
});

longTest(
  'the programs refuse options that they would drop, and find a sample file by its name',
  async (t) => {
    const run = (program: string, ...args: string[]) =>
      promisify(execFile)(process.execPath, [`bin/${program}.js`, ...args], { timeout: 60_000 });
    const { stdout, stderr } = await run('kv-server', '-config', 'config1.yaml', '--check');
    t.regex(stdout, /nodeID: ["']?node1/);
    t.regex(stderr, /using configs.config1\.yaml/);
    await t.throwsAsync(run('kv-server', '-c', 'credentials.yaml', '-config', 'config1.yaml', '--check'), {
      message: /--config was passed more than once; pass it once/,
    });
    await t.throwsAsync(run('kv-server', '--add-admin', 'ann', '--rejoin'), { message: /one at a time/ });
    for (const program of ['kv-manager', 'kv-gateway']) {
      await t.throwsAsync(run(program, '-c', 'a.yaml', '-c', 'b.yaml'), {
        message: /more than once; pass it/,
      });
      await t.throwsAsync(run(program, '--config', 'unmounted/config1.yaml'), {
        message: /unmounted.config1\.yaml: can't be read/,
      });
    }
    for (const [program = '', ...args] of [['kv-manager'], ['kv', 'backups', 'prune', '--from', 'missing']])
      await t.throwsAsync(run(program, ...args, '--keep', '3m'), { message: /minutes or months/ });
  },
);
