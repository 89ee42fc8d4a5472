import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { clientOf } from '../../../client/helpers.js';
import { startProxiedNode } from '../../../client/proxied-node.js';
import { kv, startKv } from '../../../apps/cli/kv.js';

async function start(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  const { address } = await store.serve();
  /** Resolves once the script has printed something. */
  const startScript = async (script: string, ...flags: string[]) => {
    const running = startKv(t, address, ['lock', 'job', ...flags, '--', 'sh', '-c', script]);
    await once(running.child.stdout!, 'data');
    return running;
  };
  return { store, address, startScript, client: clientOf(t, address) };
}

test('kv lock: the command gets its input, options and token, and its exit code is that of kv', async (t) => {
  const { store, address } = await start(t);
  const script = 'cat; echo " $KV_LOCK_KEY $KV_LOCK_TOKEN $0"; exit 7';
  const args = ['lock', 'job', '--permits', '2', '--', 'sh', '-c', script, '--json'];
  const { code, stdout } = await kv(t, address, args, 'input');
  t.is(code, 7);
  t.regex(String(stdout), /^input job\/permit-1 \d+ --json\n$/);
  t.like(await kv(t, address, ['lock', 'job', '--', './no-such-command']), { code: 127 });
  t.is((await store.entries()).size, 0);
});

test('kv lock: a signal goes to the command, which has the lock until it ends', async (t) => {
  const { store, address, startScript } = await start(t);
  // The inner shell reports, since a `sleep` that starts after the signal keeps the output open.
  const { child, done } = await startScript(
    'trap "echo again; read _; exit 3" TERM; sh -c "echo ready; exec sleep 600" & wait',
  );
  child.kill('SIGTERM');
  await once(child.stdout!, 'data');
  const refused = await kv(t, address, ['lock', 'job', '--wait', '0', '--', 'echo', 'ran']);
  t.like(refused, { code: 1, stdout: Buffer.alloc(0) });
  t.regex(refused.stderr, /the lock "job" is held by another client.*; increase --wait\n$/);
  child.stdin!.end('\n');
  t.is((await done).code, 3);
  t.is((await store.entries()).size, 0);
});

test('kv lock: a lost lock ends the command and all that it has started', async (t) => {
  const { client, startScript } = await start(t);
  const { done } = await startScript('trap "" TERM; sleep 600 & echo ready; wait', '--ttl', '4s');
  await client.delete('job');
  // The output stays open as long as `sleep` runs.
  const { code, stderr } = await done;
  t.is(code, 1);
  t.regex(stderr, /the lock "job" is lost/);
});

test('kv lock --min-hold: a machine that comes after a short command does not run it again', async (t) => {
  const { address, client } = await start(t);
  const args = ['lock', 'job', '--wait', '0', '--min-hold', '1h', '--', 'echo', 'ran'];
  const first = startKv(t, address, args);
  await once(first.child.stdout!, 'data');
  t.like(await kv(t, address, args), { code: 1, stdout: Buffer.alloc(0) });
  first.child.kill('SIGINT');
  await first.done;
  t.false(await client.has('job'));
  t.like(await kv(t, address, ['lock', 'job', '--min-hold', '200ms', '--', 'sh', '-c', 'exit 7']), {
    code: 7,
  });
});

test('kv lock: if kv is killed, the command and all that it has started end too', async (t) => {
  const { address, startScript } = await start(t);
  const { child, done } = await startScript(
    'trap "" TERM; sleep 600 & trap "echo warned" TERM; echo ready; wait; wait',
    ...['--ttl', '40s'],
  );
  t.like(await kv(t, address, ['lock', 'job', '--wait', '0', '--', 'true']), { code: 1 });
  child.kill('SIGKILL');
  // The output stays open as long as `sleep` runs.
  t.is(String((await done).stdout), 'ready\nwarned\n');
});
