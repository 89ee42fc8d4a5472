/** Parses JSON, with the comments and trailing commas that files of settings often have. */

import { parseTree, printParseErrorCode, type Node, type ParseError } from 'jsonc-parser';
import { LineError } from '../../files/entry.js';
import { Digits, type Setting } from './settings.js';

export function parseJson(text: string): Setting {
  const errors: ParseError[] = [];
  const root = parseTree(text, errors, { allowTrailingComma: true, allowEmptyContent: true });
  const [first] = errors;
  if (first === undefined) return convertNode(text, root);
  const cause = printParseErrorCode(first.error)
    .replace(/\B[A-Z]/g, ' $&')
    .toLowerCase();
  throw new LineError(
    findLine(text, first.offset),
    `invalid JSON (${cause}); check the quotes, commas and brackets`,
  );
}

function convertNode(text: string, node: Node | undefined): Setting {
  if (node === undefined) return null;
  const { type, offset, length, children = [] } = node;
  if (type === 'number') return new Digits(text.slice(offset, offset + length));
  if (type === 'array') return children.map((child) => convertNode(text, child));
  if (type !== 'object') return node.value as string | boolean | null;
  const fields = new Map<string, Setting>();
  for (const property of children) {
    const [key, value] = property.children ?? [];
    const name = String(key?.value);
    if (fields.has(name))
      throw new LineError(findLine(text, property.offset), 'duplicate name; remove one of the two');
    fields.set(name, convertNode(text, value));
  }
  return fields;
}

function findLine(text: string, offset: number): number {
  return text.slice(0, offset).split('\n').length;
}
