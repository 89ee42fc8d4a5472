/** Writes the effective configuration as a file that can be loaded, for `kv-server --check`. */

import { stringify } from 'yaml';
import { HIDDEN, hideQuery, hideSecrets } from '../api/secrets.js';
import type { Config } from './config.js';
import { escapeReferences } from './sources/interpolate.js';
import { KNOWN_KEYS } from './schema.js';
import type { Tree } from './tree.js';
import { formatDurationMs, formatSizeBytes } from '../api/units.js';

/** Settings whose name ends with one of these words: `authToken`, `password`, `tls.key`. */
const SECRET = /(?:^|[-_.])(?:token|password|secret|key)s?$|(?:Token|Password|Secret|Key)s?$/;

/** Masks secrets, and escapes text that would be mistaken for a `${NAME}` reference. */
export function maskSecret(name: string, value: unknown): unknown {
  if (SECRET.test(name) && value !== '') return HIDDEN;
  if (typeof value !== 'string') return value;
  return escapeReferences(name === 'keyCommand' ? hideSecrets(value) : hideQuery(value));
}

/** The settings of a section, with the keys and the order of the file. */
function sectionOf(section: string, settings: Tree): Tree {
  const entries = (KNOWN_KEYS.get(section) ?? []).flatMap((key) => {
    const path = section === '' ? key : `${section}.${key}`;
    if (KNOWN_KEYS.has(path)) return [[key, sectionOf(path, settings[key] as Tree)]];
    // `requestTimeout: 5s` is `requestTimeoutMs: 5000` here.
    const name = [key, `${key}Ms`, `${key}Bytes`].find((candidate) => candidate in settings);
    return name === undefined ? [] : [[key, withUnit(name, settings[name])]];
  });
  return Object.fromEntries(entries) as Tree;
}

function withUnit(name: string, value: unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => withUnit(name, item));
  if (typeof value !== 'number') return value;
  if (name.endsWith('Ms')) return formatDurationMs(value);
  return /bytes/i.test(name) ? formatSizeBytes(value) : value;
}

/** YAML with every setting, and secrets masked. `PEER_URLS` has no key, and becomes a comment. */
export function describeConfig(config: Config, mask = maskSecret): string {
  const { peerUrls } = config.cluster;
  const comments = [...(peerUrls.length === 0 ? [] : [`PEER_URLS: ${peerUrls.join(', ')}`]), ...config.notes];
  return (
    comments.map((comment) => `# ${comment}\n`).join('') +
    stringify(sectionOf('', { ...config }), mask, { lineWidth: 0 })
  );
}

/** A command can hold a secret in any form, and a digest lets its reader guess a weak token. */
const SENSITIVE = new Set(['keyCommand', 'sha256', 'accessKeyId']);

/** Masks more than `describeConfig`, for text that leaves the machine, as in a bug report. */
export function describeConfigForSharing(config: Config): string {
  return describeConfig(config, (name, value) =>
    SENSITIVE.has(name) && value !== '' ? HIDDEN : maskSecret(name, value),
  );
}
