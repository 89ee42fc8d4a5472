/**
 * Imported first, so that an unsupported Node.js prints one line instead of a stack trace. It must
 * only use syntax that old releases understand.
 */

/** Matches `engines` in package.json. */
const REQUIRED = 'Node.js 20.19 or later, 22.12 or later, or a newer release';

const [major, minor] = process.versions.node.split('.').map(Number);
const isSupported = (major === 20 && minor >= 19) || (major === 22 && minor >= 12) || major > 22;
if (!isSupported) {
  process.stderr.write(`quorumkv needs ${REQUIRED}; this is ${process.version} (${process.execPath})\n`);
  process.exit(1);
}
