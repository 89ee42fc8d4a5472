/** The conditional headers (RFC 9110 §13.1) of reads and writes. */

import type { IncomingHttpHeaders } from 'node:http';
import { CONDITIONS } from '../../../../api/write-options.js';
import type { StoredEntry } from '../../../../store/queries.js';
import { mismatch } from '../../answer.js';
import { badField } from '../../errors.js';

/** As in a `SetCommand`; at most one is set. */
export interface Conditions {
  readonly ifRevision?: number;
  readonly ifAbsent?: boolean;
  readonly ifExists?: boolean;
}

type Representation = 'json' | 'bytes';

/** No key ever has this revision. */
const NEVER = Number.MAX_SAFE_INTEGER;

/**
 * The `ETag` of one representation. JSON contains the remaining time of an entry that expires, so
 * that every answer is another representation. A write accepts any of them as the revision.
 */
export function entityTag({ revision, ttlMs }: StoredEntry, form: Representation): string {
  if (form === 'bytes') return `"${revision}-bytes"`;
  return ttlMs === undefined ? `"${revision}"` : `"${revision}-${ttlMs}"`;
}

/**
 * Whether the client has this representation of the entry already (`If-None-Match`). Throws
 * `revision-mismatch` if it wants another revision (`If-Match`).
 */
export function isNotModified(
  headers: IncomingHttpHeaders,
  entry: StoredEntry,
  form: Representation,
): boolean {
  const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch } = headers;
  const wanted = ifMatch === undefined ? '*' : tagsOf(ifMatch, 'If-Match');
  if (wanted !== '*' && !revisionsOf(wanted, true).includes(entry.revision)) throw mismatch(entry.revision);
  if (ifNoneMatch === undefined) return false;
  const known = parseTags(ifNoneMatch) ?? [];
  if (known === '*') return true;
  const tags = [entityTag(entry, form), ...(form === 'json' ? [`"${entry.revision}"`] : [])];
  return known.some((tag) => tags.includes(tag.replace(/^W\//, '')));
}

/** Combines the conditions in headers and body or query. Throws if that makes more than one. */
export function writeConditions(headers: IncomingHttpHeaders, fields: Conditions): Conditions {
  const [name, other] = CONDITIONS.filter((one) => (fields[one] ?? false) !== false);
  if (name !== undefined && other !== undefined)
    throw badField(name, `can't be combined with ${other}; use only one of them`);
  const fromHeader = headerConditionOf(headers);
  if (name === undefined) return fromHeader?.conditions ?? {};
  if (fromHeader === undefined) return { [name]: fields[name] };
  throw badField(fromHeader.header, `can't be combined with ${name}; use only one of them`);
}

/** Whether a write may take place at the key's revision; 0: there is no such key. */
export type Precondition = (revision: number) => boolean;

/**
 * The condition in the headers, if no command can express it: one of several revisions, or none of
 * several.
 */
export function preconditionOf(headers: IncomingHttpHeaders): Precondition | undefined {
  return headerConditionOf(headers)?.holds;
}

interface HeaderCondition {
  readonly header: 'If-Match' | 'If-None-Match';
  /** Either `conditions` or `holds` is set. */
  readonly conditions?: Conditions;
  readonly holds?: Precondition;
}

function headerConditionOf(headers: IncomingHttpHeaders): HeaderCondition | undefined {
  const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch } = headers;
  const text = ifMatch ?? ifNoneMatch;
  if (text === undefined) return undefined;
  if (ifMatch !== undefined && ifNoneMatch !== undefined)
    throw badField('If-Match', "can't be combined with If-None-Match; use only one of them");
  const isMatch = ifMatch !== undefined;
  const header = isMatch ? 'If-Match' : 'If-None-Match';
  const tags = tagsOf(text, header);
  if (tags === '*') return { header, conditions: isMatch ? { ifExists: true } : { ifAbsent: true } };
  const revisions = revisionsOf(tags, isMatch);
  const [ifRevision = NEVER] = revisions;
  if (isMatch && revisions.length <= 1) return { header, conditions: { ifRevision } };
  if (revisions.length === 0) return { header, conditions: {} };
  return { header, holds: (revision) => revisions.includes(revision) === isMatch };
}

/** Refuses the headers where they would be ignored: the client relies on its condition. */
export function refuseConditions(headers: IncomingHttpHeaders): void {
  const name = (['If-Match', 'If-None-Match'] as const).find(
    (header) => headers[header.toLowerCase()] !== undefined,
  );
  if (name !== undefined) throw badField(name, 'is not supported here; put conditions in the body');
}

/** Entity tags as they were sent: `"7"`, `W/"7-60000"`. */
type Tags = '*' | readonly string[];

/** A tag, which may contain commas itself, and the separator after it. */
const TAG = /((?:W\/)?"[!#-~\u0080-\u00ff]*")[ \t]*(?:,[ \t,]*|$)/y;

function tagsOf(text: string, header: string): Tags {
  const tags = parseTags(text);
  if (tags !== undefined) return tags;
  throw badField(header, 'must be * or revisions in double quotes, as in ETag: "7", "9"');
}

/** Undefined if it is not a list of tags. */
function parseTags(text: string): Tags | undefined {
  if (text.trim() === '*') return '*';
  const tags: string[] = [];
  for (TAG.lastIndex = /^[ \t,]*/.exec(text)?.[0].length ?? 0; TAG.lastIndex < text.length;) {
    const [, tag] = TAG.exec(text) ?? [];
    if (tag === undefined) return undefined;
    tags.push(tag);
  }
  return tags.length === 0 ? undefined : tags;
}

/** Our tags begin with the revision, which a hyphen and the representation may follow. */
const REVISION = /^(W\/)?"([1-9][0-9]{0,14})(?:-.*)?"$/;

/** The revisions of the tags that are ours. */
function revisionsOf(tags: readonly string[], isStrongOnly: boolean): number[] {
  return tags.flatMap((tag) => {
    const [, weak, revision] = REVISION.exec(tag) ?? [];
    return revision === undefined || (isStrongOnly && weak !== undefined) ? [] : [Number(revision)];
  });
}
