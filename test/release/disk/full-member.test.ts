/** A member of a cluster whose disk fills up. */

import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { Cluster } from '../../support/cluster.js';
import { MOUNT, needs } from '../../support/needs.js';

function mountSmallDisk(directory: string, mebibytes: number): void {
  mkdirSync(directory, { recursive: true });
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', directory]);
}

needs(MOUNT).serial(
  'a full disk ends its node with exit code 3; with space again it rejoins without loss',
  async (t) => {
    const cluster = await Cluster.create({ settings: { limits: { freeBytes: 0 } } });
    t.teardown(() => cluster.close());
    const directory = path.join(cluster.folder, 'n2');
    mountSmallDisk(directory, 24);
    t.teardown(() => execFileSync('umount', ['--lazy', directory]));
    cluster.startAll();
    await cluster.ready();
    const value = 'x'.repeat(64 * 1024);
    const written: string[] = [];
    for (let at = 0; cluster.isRunning('n2') && at < 2000; at += 1) {
      const { status } = await cluster.http.set(cluster.url('n1'), `big${at}`, `${at}${value}`);
      if (status === 200) written.push(`big${at}`);
    }
    t.false(cluster.isRunning('n2'));
    t.is(await cluster.exitCode('n2'), 3, cluster.logs('n2').slice(-3).join('\n'));
    const errorLines = cluster.logs('n2').filter((line) => line.startsWith('kv-server: '));
    t.is(errorLines.length, 1, errorLines.join('\n'));
    t.regex(errorLines[0]!, /No space left|ENOSPC/i);
    // The cluster goes on.
    const leader = cluster.url(await cluster.leader());
    await cluster.http.store(leader, 'behind', 'it');
    execFileSync('mount', ['-o', 'remount,size=512m', directory]);
    await cluster.restart('n2');
    await cluster.caughtUp();
    t.true(written.length > 100);
    for (const key of [written[0]!, written.at(-1)!, 'behind']) {
      const { status } = await cluster.http.get(cluster.url('n2'), key, 'stale');
      t.is(status, 200, key);
    }
    for (const key of written) {
      const { body } = await cluster.http.get(cluster.url('n2'), key, 'stale');
      t.is(body['value'], `${key.slice(3)}${value}`, key);
    }
  },
);
