/**
 * A character that stands for a key's byte that is not UTF-8 (`byte-keys.ts`). The console imports
 * this file, so it must not import Node.js modules.
 */
export const ESCAPED_BYTE = /[\u{10fe80}-\u{10feff}]/u;
