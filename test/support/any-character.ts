import fc from 'fast-check';

/** Surrogates are not characters by themselves. */
const SURROGATES = { first: 0xd800, count: 0x800 };

/**
 * Any code point. Replaces `unit: 'binary'`, for which fast-check first lists all code points: that
 * costs more than a second of CPU time per process.
 */
export const anyCharacter = fc.nat(0x10_ffff - SURROGATES.count).map(
  (at) => String.fromCodePoint(at < SURROGATES.first ? at : at + SURROGATES.count),
  // For the strings that fast-check mixes in, such as `__proto__`.
  (text) => {
    const code = String(text).codePointAt(0);
    if (code === undefined || String.fromCodePoint(code) !== text) throw new Error('not one character');
    return code < SURROGATES.first ? code : code - SURROGATES.count;
  },
);
