/**
 * The rights of a principal to keys. Every access is checked here, whether a request names one key,
 * a prefix or a range.
 */

import { createHash } from 'node:crypto';
import type { AccessRule, RangeRule } from '../../api/types.js';
import { decodeKey, encodeKey, rangeOfPrefix, type KeyRange } from '../../state-machine/kv/key-order.js';

/** `write` includes `read`, as conditions and results of a write reveal the key. */
type KeyRight = AccessRule['right'];

export const EVERY_KEY: KeyRange = Object.freeze({});

/** The bounds are encoded keys (`encodeKey`), which compare as strings. */
interface Part {
  readonly start: string;
  readonly end: string;
}

/** Sorts after every key, since it is above every byte. */
const END = '\u0100';

const DIGEST_LENGTH = 16;

export class KeyRights {
  /** Sorted, and neither overlapping nor adjacent. */
  readonly #readable: readonly Part[];
  readonly #writable: readonly Part[];
  #readableDigest: string | undefined;

  /**
   * For each key, the rule with the longest prefix decides; among rules with the same prefix,
   * `deny` wins, then `write`. Rules for ranges add their rights to that, unless it is `deny`.
   * Without a rule, a key is denied.
   */
  constructor(rules: readonly (AccessRule | RangeRule)[]) {
    const parts = partition(rules);
    this.#readable = mergeAdjacent(parts.filter(({ right }) => right !== 'deny'));
    this.#writable = mergeAdjacent(parts.filter(({ right }) => right === 'write'));
  }

  /** Whether these rights allow everything that `other` allows. */
  includes(other: KeyRights): boolean {
    return covers(this.#readable, other.#readable) && covers(this.#writable, other.#writable);
  }

  /** Equal for all rights that allow reading the same keys, on every node. */
  get readableDigest(): string {
    return (this.#readableDigest ??= createHash('sha256')
      .update(JSON.stringify(this.#readable.map(({ start, end }) => [start, end])))
      .digest('base64url')
      .slice(0, DIGEST_LENGTH));
  }

  mayRead(key: string): boolean {
    return isWithin(this.#readable, encodeKey(key));
  }

  mayWrite(key: string): boolean {
    return isWithin(this.#writable, encodeKey(key));
  }

  /** Whether the right applies to every possible key of the range. */
  allows(right: 'read' | 'write', range: KeyRange): boolean {
    const { start, end } = boundsOf(range);
    if (start >= end) return true;
    const [part, ...others] = this.#within(right, { start, end });
    return part !== undefined && others.length === 0 && part.start === start && part.end === end;
  }

  /** The parts of the range to which the right applies, in order. */
  partsOf(right: 'read' | 'write', range: KeyRange): readonly KeyRange[] {
    return this.#within(right, boundsOf(range)).map(rangeOf);
  }

  /** The ranges of the keys that may not be written, in order. */
  unwritableParts(): readonly KeyRange[] {
    const starts = ['', ...this.#writable.map(({ end }) => end)];
    const gaps = starts.map((start, at) => ({ start, end: this.#writable[at]?.start ?? END }));
    return gaps.filter(({ start, end }) => start < end).map(rangeOf);
  }

  #within(right: 'read' | 'write', range: Part): readonly Part[] {
    const parts = right === 'read' ? this.#readable : this.#writable;
    return parts.flatMap((part) => {
      const start = part.start > range.start ? part.start : range.start;
      const end = part.end < range.end ? part.end : range.end;
      return start < end ? [{ start, end }] : [];
    });
  }
}

export function intersection(...ranges: readonly KeyRange[]): KeyRange {
  const bounds = ranges.map(boundsOf);
  const start = bounds.reduce((latest, one) => (one.start > latest ? one.start : latest), '');
  const end = bounds.reduce((first, one) => (one.end < first ? one.end : first), END);
  return rangeOf({ start, end });
}

function rangeOf({ start, end }: Part): KeyRange {
  return {
    ...(start !== '' && { start: decodeKey(start) }),
    ...(end !== END && { end: decodeKey(end) }),
  };
}

function boundsOf({ start = '', end }: KeyRange): Part {
  return { start: encodeKey(start), end: end === undefined ? END : encodeKey(end) };
}

function isWithin(parts: readonly Part[], key: string): boolean {
  return parts.some(({ start, end }) => start <= key && key < end);
}

function covers(parts: readonly Part[], others: readonly Part[]): boolean {
  return others.every((other) => parts.some(({ start, end }) => start <= other.start && other.end <= end));
}

const PRECEDENCE: readonly KeyRight[] = ['deny', 'write', 'read'];

/** Splits the key space wherever a rule begins or ends, and finds the right for each part. */
function partition(
  rules: readonly (AccessRule | RangeRule)[],
): readonly (Part & { readonly right: KeyRight })[] {
  const byLength = rules
    .filter((rule) => 'prefix' in rule)
    .map(({ prefix, right }) => ({ ...boundsOf(rangeOfPrefix(prefix)), right }))
    .sort(
      (a, b) => b.start.length - a.start.length || PRECEDENCE.indexOf(a.right) - PRECEDENCE.indexOf(b.right),
    );
  const ranges = rules.flatMap((rule) =>
    'prefix' in rule ? [] : [{ ...boundsOf(rangeOfRule(rule)), right: rule.right }],
  );
  const bounds = [...byLength, ...ranges].flatMap(({ start, end }) => [start, end]);
  const cuts = [...new Set(['', END, ...bounds])].sort();
  return cuts.slice(0, -1).map((start, at) => {
    const rights = [
      byLength.find((one) => start.startsWith(one.start)),
      ...ranges.filter((one) => one.start <= start && start < one.end),
    ].map((rule) => rule?.right);
    const right = PRECEDENCE.find((one) => rights.includes(one)) ?? 'deny';
    return { start, end: cuts[at + 1] ?? END, right };
  });
}

function rangeOfRule(rule: RangeRule): KeyRange {
  return 'key' in rule ? { start: rule.key, end: `${rule.key}\0` } : rule;
}

function mergeAdjacent(parts: readonly Part[]): readonly Part[] {
  const merged: Part[] = [];
  for (const { start, end } of parts) {
    const before = merged.at(-1);
    if (before?.end === start) merged[merged.length - 1] = { start: before.start, end };
    else merged.push({ start, end });
  }
  return merged;
}
