/**
 * `npm run dev`: one node, compiled by `tsc --watch`, and restarted by `node --watch` when its
 * compiled code changes. It is configured by the environment or `.env` (NODE_ID, HTTP_PORT,
 * PEER_URLS, ...), else by configs/dev.yaml.
 */
import { spawn } from 'node:child_process';
import { prepare, ROOT } from './prepare.mjs';

await prepare();

// Imported only now, since they have to be compiled first.
const { configuresNode } = await import('../dist/configs/sources/env-file.js');
const { ended, isRunning, printLog } = await import('../dist/scripts/processes.js');

/** Each gets a process group, since both watchers start further processes. */
const start = (args, output) =>
  spawn(process.execPath, args, { cwd: ROOT, stdio: ['ignore', output, output], detached: true });

const TSC = 'node_modules/typescript-7/bin/tsc';
const settings = configuresNode(process.env, ROOT) ? [] : ['--config', 'configs/dev.yaml'];
const children = [
  start([TSC, '-p', '.', '--watch', '--preserveWatchOutput'], 'inherit'),
  start(['--watch', '--watch-preserve-output', 'dist/server/main.js', ...settings], 'pipe'),
];
printLog(children[1]);

const kill = (signal) => {
  for (const child of children) if (isRunning(child)) process.kill(-child.pid, signal);
};
// A second Ctrl-C ends a node that is stopping.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => kill('SIGTERM'));
process.on('exit', () => kill('SIGKILL'));
await Promise.race(children.map(ended));
kill('SIGTERM');
await Promise.all(children.map(ended));
process.exit();
