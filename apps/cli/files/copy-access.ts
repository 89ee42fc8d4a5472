/** Gives a file's replacement the same owner, group and mode, but on Linux never more readers. */

import { execFile } from 'node:child_process';
import type { Stats } from 'node:fs';
import { chmod, chown, realpath, stat } from 'node:fs/promises';
import { isDeepStrictEqual, promisify } from 'node:util';
import { loadLibcFunction } from '../../../system/libc.js';
import { warn } from '../output.js';

/** The largest extended attribute on Linux. */
const ATTRIBUTE_BYTES_MAX = 64 << 10;

/** An entry of an ACL has a tag of two bytes, rights of two bytes, and an id of four. */
const ENTRY_BYTES = 8;

/** The entries of a Linux ACL that the mode doesn't show; undefined if the file has no ACL. */
type Acl = Buffer | 'unknown' | undefined;

/**
 * The mode's group bits mean something else for another group, or with another ACL. The group and
 * others then keep only the rights that everybody had: 640 becomes 600, and 664 becomes 644.
 */
export async function copyAccess(
  file: string,
  { uid, gid, mode }: Stats,
  replacement: string,
): Promise<void> {
  // Only root may give a file to another user, but anyone may choose one of their own groups.
  await chown(replacement, -1, gid).catch(() => undefined);
  const isSameGroup = (await stat(replacement)).gid === gid;
  // The replacement has an ACL if its folder has a default ACL.
  const [acl, newAcl] = (mode & 0o077) === 0 ? [] : await Promise.all([readAcl(file), readAcl(replacement)]);
  const isSameAcl = acl !== 'unknown' && isDeepStrictEqual(acl, newAcl);
  const newMode = isSameGroup && isSameAcl ? mode : narrowMode(mode, acl);
  // In a container, root may lack the right to change the mode of another user's file.
  await chmod(replacement, newMode);
  await chown(replacement, uid, -1).catch(() => undefined);
  if (!isSameGroup || (await stat(replacement)).uid !== uid)
    warn(
      `${file} gets a new owner or group; if its readers need the old one, run chown ${uid}:${gid} on it as root`,
    );
  if (acl === 'unknown')
    warn(`${file} may have an ACL, which kv can't read without its optional dependency koffi`);
  else if (acl !== undefined && !isSameAcl)
    warn(`${file} loses its ACL; if its readers need it, run setfacl again`);
  if (newMode !== mode)
    warn(
      `${file} gets mode ${formatMode(newMode)} instead of ${formatMode(mode)}, so that its new ` +
        `${isSameGroup ? 'permissions add' : 'group adds'} no readers`,
    );
}

function narrowMode(mode: number, acl: Acl = Buffer.alloc(0)): number {
  if (acl === 'unknown') return mode & ~0o077;
  let rights = mode & (mode >> 3) & 0o7;
  for (let at = 0; at < acl.length; at += ENTRY_BYTES) rights &= acl.readUInt16LE(at + 2);
  return (mode & ~0o077) | (rights << 3) | rights;
}

function formatMode(mode: number): string {
  return (mode & 0o777).toString(8);
}

async function readAcl(file: string): Promise<Acl> {
  if (process.platform !== 'linux') return undefined;
  const getxattr = await loadLibcFunction<[string, string, Buffer, number]>(
    'long getxattr(const char *path, const char *name, void *value, size_t size)',
  );
  if (getxattr === undefined) return (await mayHaveAcl(file)) ? 'unknown' : undefined;
  const value = Buffer.alloc(ATTRIBUTE_BYTES_MAX);
  const bytes = getxattr(file, 'system.posix_acl_access', value, value.length);
  // A version of four bytes and the owner's entry come first. The mask and others come last.
  return bytes < 0 ? undefined : value.subarray(4 + ENTRY_BYTES, bytes - 2 * ENTRY_BYTES);
}

/** GNU's `ls` prints a `+` after the mode of a file with an ACL. */
async function mayHaveAcl(file: string): Promise<boolean> {
  try {
    // BusyBox's `ls` never prints the `+`, but it fails on this long option.
    const { stdout } = await promisify(execFile)('ls', ['--numeric-uid-gid', await realpath(file)]);
    return !/^\S{10}[ .]/.test(stdout);
  } catch {
    return true;
  }
}
