/** Lets an earlier release write a directory, a snapshot and a backup. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { keyFromBytes } from '../../../api/byte-keys.js';
import type { KVClient } from '../../../client/index.js';
import { supports } from '../../../state-machine/kv/state-format.js';
import { quorumkv, startProduct } from '../../../scripts/launcher/cluster.js';
import type { Scope } from '../../support/shared-fixture.js';
import { run, temporaryFolder } from '../programs.js';
import { waitForFormat, type Release, type RELEASES } from '../releases.js';

export const DAY_MS = 86_400_000;
const binary = (bytes: string): string => keyFromBytes(Buffer.from(bytes, 'latin1'));
/** Big-endian numbers, most of which are not UTF-8. */
const numbered = (at: number): string => keyFromBytes(Buffer.of(0x6e, at >> 16, (at >> 8) & 0xff, at & 0xff));
export const BLOB = binary('blob\xfe');
export const EXPIRING = binary('\x80expiring');
export const LEASED = binary('leased\xff');
/** Through the etcd API, the second one used to look like the first. */
const TWINS = ['é', '\u{10fec3}\u{10fea9}'];

export interface Origin {
  readonly format: number;
  readonly version: keyof typeof RELEASES;
  readonly engine?: 'auto' | 'classic-level';
  readonly isEncrypted?: boolean;
}

/** The first release of each earlier state format. Each row has a sample. */
export const ORIGINS: readonly Origin[] = [
  { format: 1, version: '0.1.0' },
  { format: 4, version: '0.2.0' },
  { format: 5, version: '0.3.0', engine: 'auto' },
  { format: 5, version: '0.3.0', engine: 'auto', isEncrypted: true },
  { format: 6, version: '0.4.0', engine: 'auto' },
  { format: 7, version: '0.5.0', engine: 'auto' },
  { format: 9, version: '0.6.0', engine: 'auto' },
  { format: 10, version: '0.7.0', engine: 'auto' },
];

/** What the earlier release has stored, as its own SDK reports it. */
export interface Contents {
  readonly format: number;
  readonly keyCount: number;
  readonly entries: Awaited<ReturnType<typeof entriesOf>>;
  readonly lease: string | undefined;
  readonly firstRevision: string;
}

/** Writes the key of the encryption into `folder`, and returns the settings of the node. */
export function prepareSettings({ engine = 'classic-level', isEncrypted }: Origin, folder: string): object {
  const keyFile = path.join(folder, 'storage.key');
  writeFileSync(keyFile, '0123456789abcdef'.repeat(4), { mode: 0o600 });
  return { storage: { engine, ...(isEncrypted === true && { encryption: { keyFile } }) } };
}

/**
 * Starts one node of the earlier release, and fills it. After `stop`, it restarts as this release.
 */
export async function startFilled(t: Scope, origin: Origin, earlier: Release, keyCount: number) {
  const { format } = origin;
  const folder = temporaryFolder(t);
  const settings = prepareSettings(origin, folder);
  let product = quorumkv([earlier.server], settings);
  const cluster = await startProduct(
    { ...product, command: (...args) => product.command(...args) },
    1,
    folder,
  );
  t.teardown(() => cluster.stop());
  const node = cluster.nodes[0]!;
  await waitForFormat(node, format);
  const old = new earlier.KVClient(`http://${node.http}`);
  const written = await fill(old, keyCount);
  const lease = supports(format, 'leases') ? await addLeaseAndQuota(old) : undefined;
  if (supports(format, 'increment')) await old.increment('counter', 41);
  const entries = await entriesOf(old);
  await old.cluster.snapshot();
  await old.close();
  const backup = path.join(folder, 'backup.snap');
  await run(folder, [process.execPath, earlier.cli, '-e', node.http, 'backup', backup]);
  const exited = once(node.process.child, 'exit');
  node.process.signal('SIGTERM');
  await exited;
  product = quorumkv(undefined, settings);
  const contents: Contents = { format, keyCount, entries, lease, ...written };
  return { cluster, node, dataDir: path.join(cluster.directory, node.id), backup, contents };
}

async function fill(kv: KVClient, keyCount: number): Promise<{ readonly firstRevision: string }> {
  for (let from = 0; from < keyCount; from += 1000) {
    const txn = kv.atomic();
    for (let at = from; at < Math.min(from + 1000, keyCount); at += 1)
      txn.set(numbered(at), String(at).padEnd(100));
    await txn.commit();
  }
  const { revision } = await kv.set(BLOB, 'first'.repeat(2000));
  await kv.set(BLOB, 'second'.repeat(2000));
  await kv.set(EXPIRING, 'soon', { ttlMs: DAY_MS });
  for (const key of TWINS) await kv.set(key, key);
  return { firstRevision: revision };
}

async function addLeaseAndQuota(kv: KVClient): Promise<string> {
  const id = await kv.leases.grant(DAY_MS);
  await kv.set(LEASED, 'held', { lease: id });
  await kv.auth.setQuota('leased', { keysMax: 1 });
  return id;
}

export async function entriesOf(kv: KVClient) {
  const entries = [];
  for await (const { key, value, revision, ttlMs } of kv.list())
    entries.push({ key, value, revision, expires: ttlMs !== undefined });
  return entries;
}
