/**
 * `npm run dev`: one node, compiled by `tsc --watch`, and restarted by `node --watch` when its
 * compiled code changes. It is configured by the environment or `.env` (NODE_ID, HTTP_PORT,
 * PEER_URLS, ...), else by configs/dev.yaml.
 */
import { prepare, ROOT } from './prepare.mjs';

await prepare();

// Imported only now, since they have to be compiled first.
const { chooseDevSettings } = await import('../dist/scripts/launcher/dev-settings.js');
const { Subprocess } = await import('../dist/scripts/launcher/subprocess.js');
const { printLog } = await import('../dist/scripts/print-log.js');

/** Each gets a process group, since both watchers start further processes. */
const start = (args, output) =>
  new Subprocess([process.execPath, ...args], { cwd: ROOT, detached: true, ...output });

const TSC = 'node_modules/typescript-7/bin/tsc';
const settings = chooseDevSettings(process.env, ROOT);
const children = [
  start([TSC, '-p', '.', '--watch', '--preserveWatchOutput'], { inheritsOutput: true }),
  start(['--watch', '--watch-preserve-output', 'dist/server/main.js', ...settings], {
    onLine: (line) => printLog(line),
  }),
];

const kill = (signal) => {
  for (const child of children) if (child.isRunning) process.kill(-child.pid, signal);
};
// A second Ctrl-C ends a node that is stopping.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => kill('SIGTERM'));
process.on('exit', () => kill('SIGKILL'));
await Promise.race(children.map(({ ended }) => ended));
kill('SIGTERM');
await Promise.all(children.map(({ ended }) => ended));
process.exit();
