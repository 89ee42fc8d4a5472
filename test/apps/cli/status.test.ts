import test, { type ExecutionContext } from 'ava';
import type { Command } from 'commander';
import { createProgram } from '../../../apps/cli/program.js';
import { scripted, ok } from '../../client/scripted-server.js';
import { longTest } from '../../support/size.js';
import { startKv } from './kv.js';
import { twoMembers } from './two-members.js';

async function linesAt80Columns(t: ExecutionContext, address: string, args: readonly string[]) {
  const NODE_OPTIONS = '--import=data:text/javascript,process.stdout.columns=80';
  const { stdout } = await startKv(t, address, [...args, '-o', 'table'], { NODE_OPTIONS }).done;
  return String(stdout).trimEnd().split('\n');
}

longTest('kv status has a line for each member at 80 columns', async (t) => {
  const { address } = await scripted(t, twoMembers(ok({})));
  const [, ...lines] = await linesAt80Columns(t, address, ['status']);
  t.true(lines.length <= 5 && lines.every(({ length }) => length <= 80), lines.join('\n'));
  t.regex(
    lines.join('\n'),
    /^n1 +leader +127\.0\.0\.1:8080 .* making 7.*\nn2 +unknown .* no .*\n\(not shown: /m,
  );
});

longTest('kv status has a line for each member with the long addresses of pods, too', async (t) => {
  const pod = 'quorumkv-1.quorumkv-nodes.payments.svc.cluster.local:8080';
  const { address } = await scripted(t, twoMembers(ok({}), pod));
  const [, ...lines] = await linesAt80Columns(t, address, ['status']);
  t.regex(lines.join('\n'), /^n1 +leader .* 1\.2\.3 *\nn2 +unknown .* no .*\n\(not shown: .*http/m);
});

longTest('the latencies and the backups have a line for each row at 80 columns', async (t) => {
  const call = {
    ...{ type: 'AppendEntries', isHeartbeat: true, from: 'quorumkv-0', to: 'quorumkv-1' },
    ...{ calls: 1_234_567, errors: 0, meanMs: 1.5, p50Ms: 1, p99Ms: 22.75, maxMs: 310 },
  };
  const { address } = await scripted(t, ok({ nodes: [{ calls: [call] }] }));
  const latencies = await linesAt80Columns(t, address, ['latency', 'stats']);
  t.regex(latencies.join('\n'), /^AppendEntries \(heartbeat\) +quorumkv-0 +quorumkv-1 .* 22\.75/m);
  const from = ['--from', 'test/server/backups/archive-0.3.0'];
  const backups = await linesAt80Columns(t, address, ['backups', 'list', ...from]);
  t.regex(backups.join('\n'), /^3 +2026-12-26T16:27:45.*\n6 +2026-12-26T16:27:49/m);
});

longTest('kv top has two lines of headings at 80 columns, and sizes with units', async (t) => {
  const perSecond = { operations: 1200, bytes: 3_500_000, waitedMs: 12, refused: 0 };
  const tenants = [{ name: 'shop', perSecond, total: { ...perSecond, operations: 98_765 } }];
  const { address } = await scripted(t, ok({ nodes: [{ id: 'node1', tenants }] }));
  const lines = await linesAt80Columns(t, address, ['top']);
  t.regex(lines[2] ?? '', /^shop +1200 +3\.34 MiB /, lines.join('\n'));
});

longTest('kv auth quotas shows people sizes and full quotas, and scripts the numbers', async (t) => {
  const quotas = [
    { prefix: 'a/', keys: 2, keysMax: 2, bytes: 14, bytesMax: 1_048_576 },
    { prefix: 'b/', keys: 7, bytes: 1_048_575, bytesMax: 1_048_576 },
  ];
  const { address } = await scripted(t, ok({ quotas }));
  const table = (await linesAt80Columns(t, address, ['auth', 'quotas'])).join('\n').replaceAll('│', '');
  t.regex(table, /^ a\/ +2 +2 +14 B +1 MiB +full /m);
  t.regex(table, /^ b\/ +7 +- +1 MiB +1 MiB +99 % /m);
  const { stdout } = await startKv(t, address, ['auth', 'quotas']).done;
  t.is(String(stdout), 'a/\t2\t2\t14\t1048576\nb/\t7\t-\t1048575\t1048576\n');
});

test('the help of every command fits 80 columns, except for its examples', (t) => {
  const check = (command: Command): void => {
    command.configureOutput({ getOutHelpWidth: () => 80 });
    const lines = command.helpInformation().split('\n');
    t.deepEqual(
      lines.filter(({ length }) => length > 80),
      [],
    );
    for (const subcommand of command.commands) check(subcommand);
  };
  check(createProgram({ execute: () => Promise.resolve() }));
});
