/** The cache of `kv exec` with links, lagging nodes and proxies. */

import { existsSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { ok, problem, raw, scripted, type Step } from '../../../client/scripted-server.js';
import { longTest } from '../../../support/size.js';
import { directory, kv } from '../kv.js';

/** The state of a node, in which the value of `c/A` is the revision. */
const atRevision = (revision: string): Step =>
  ok({ revision, cursor: null, entries: [{ key: 'c/A', value: revision, revision }] });

/** The cache has revision 10. */
async function start(t: ExecutionContext) {
  const node = await scripted(t);
  const cache = path.join(await directory(t), 'cache');
  const exec = async (answer: Step, ...flags: string[]) => {
    node.script(answer);
    const args = ['exec', 'c/', '--cache', cache, '--timeout', '60s', ...flags, '--', 'printenv', 'A'];
    const { code, stdout, stderr } = await kv(t, node.address, args);
    return { code, stdout: String(stdout), stderr };
  };
  const readCache = () => JSON.parse(readFileSync(cache, 'utf8')) as Record<string, unknown>;
  t.deepEqual(await exec(atRevision('10')), { code: 0, stdout: '10\n', stderr: '' });
  return { cache, exec, readCache };
}

longTest("exec takes a proxy's answer for an outage, unless it is a refusal", async (t) => {
  const { exec } = await start(t);
  const throttled: Step = (response) => void response.writeHead(429, { 'retry-after': '3600' }).end();
  for (const answer of [raw(403, 'Forbidden'), problem('rate-limited', { retryAfter: 3600 })])
    t.like(await exec(answer), { code: 1, stdout: '' });
  for (const answer of [raw(404, '404 page not found'), throttled]) {
    const { stdout, stderr } = await exec(answer);
    t.is(stdout, '10\n');
    t.regex(stderr, /starting with the cache from .* 4\d\d from/);
  }
});

longTest('a stale read never lowers the revision of the cache, but a restored cluster does', async (t) => {
  const { exec, readCache } = await start(t);
  const { stdout, stderr } = await exec(atRevision('9'), '--consistency', 'stale');
  t.is(stdout, '9\n');
  t.like(readCache(), { variables: { A: '10' } });
  t.regex(stderr, /revision 9.* revision 10/);
  await exec(atRevision('11'), '--consistency', 'stale');
  t.like(readCache(), { variables: { A: '11' } });
  await exec(atRevision('2'));
  t.like(readCache(), { variables: { A: '2' } });
});

longTest('a cache of 0.12.0, which has no revision, is used and renewed', async (t) => {
  const { cache, exec, readCache } = await start(t);
  const { kvExec, time, variables } = readCache();
  writeFileSync(cache, JSON.stringify({ kvExec, time, variables }));
  t.like(await exec(problem('no-leader'), '--timeout', '100ms'), { code: 0, stdout: '10\n' });
  await exec(atRevision('11'), '--consistency', 'stale');
  t.like(readCache(), { revision: '11' });
});

longTest('exec says that it has replaced a link, or deleted its cache', async (t) => {
  const { cache, exec } = await start(t);
  const target = `${cache}-target`;
  renameSync(cache, target);
  const saved = readFileSync(target, 'utf8');
  symlinkSync(target, cache);
  t.regex((await exec(atRevision('11'))).stderr, /was a symlink to .*-target and is now a regular file/);
  t.regex((await exec(problem('unauthenticated'))).stderr, /deleted the cache .*denied access.*\n.*KV_TOKEN/);
  t.false(existsSync(cache));
  symlinkSync(target, cache);
  t.regex(
    (await exec(problem('forbidden'))).stderr,
    /deleted the cache.*\n.*-target still contains the variables/,
  );
  t.is(readFileSync(target, 'utf8'), saved);
});
