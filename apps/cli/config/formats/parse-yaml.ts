/** Parses YAML 1.2, with anchors and merge keys. */

import {
  isMap,
  isScalar,
  LineCounter,
  parseAllDocuments,
  visit,
  type Document,
  type ErrorCode,
  type Node,
} from 'yaml';
import { LineError } from '../../files/entry.js';
import { Digits, type Setting } from './settings.js';

/** The messages of the library quote the file, so only its codes are used. */
const REASONS: Partial<Record<ErrorCode, string>> = {
  DUPLICATE_KEY: 'duplicate name; remove one of the two',
  TAB_AS_INDENT: "YAML doesn't allow tabs for indentation; use spaces",
  TAG_RESOLVE_FAILED: 'a value that begins with ! is a tag in YAML; put the value in quotes',
  BAD_DQ_ESCAPE: 'a backslash begins an escape in double quotes; use single quotes',
};
const OTHER_REASON = 'invalid YAML; check the indentation, and quote values that contain punctuation';

const OPTIONS = { schema: 'core', merge: true, stringKeys: true, resolveKnownTags: false } as const;

export function parseYaml(content: string): Setting {
  // Where files were joined, a line begins with a byte order mark.
  const text = content.replaceAll('\n\ufeff', '\n');
  const lineCounter = new LineCounter();
  const findLine = ({ range }: Pick<Node, 'range'>): number => lineCounter.linePos(range?.[0] ?? 0).line;
  const documents = parseAllDocuments(text, { lineCounter, ...OPTIONS });
  const [fault] = documents.flatMap(({ errors, warnings }) => [...errors, ...warnings]);
  if (fault !== undefined) {
    const { line } = lineCounter.linePos(fault.pos[0]);
    if (text.split('\n')[line - 1]?.includes('\u00a0') === true)
      throw new LineError(line, 'this line has a no-break space; replace it with a plain space');
    throw new LineError(line, REASONS[fault.code] ?? OTHER_REASON);
  }
  const [document, second] = documents.filter(({ contents }) => !isOmitted(contents));
  if (document === undefined) return null;
  if (second !== undefined)
    throw new LineError(
      findLine(second),
      'a second YAML document starts here; put each document in its own file',
    );
  visit(document, {
    Scalar(_, node) {
      // `PW: #abc` is a comment, and `PW: &abc` an anchor.
      if (isOmitted(node) && (node.anchor !== undefined || /^[ \t]*#\S/.test(text.slice(node.range?.[0]))))
        throw new LineError(
          findLine(node),
          "a value that begins with # or & is empty in YAML; put the value in quotes, or write '' for an empty one",
        );
    },
  });
  for (const { value } of isMap(document.contents) ? document.contents.items : [])
    if (isScalar(value) && isOmitted(value)) value.value = '';
  return convertDocument(document, findLine);
}

function isOmitted(node: unknown): boolean {
  return isScalar(node) && node.value === null && node.source === '';
}

function convertDocument(document: Document, findLine: (node: Node) => number): Setting {
  visit(document, {
    Scalar(_, node) {
      if (typeof node.value === 'number') node.value = new Digits(node.source ?? String(node.value));
    },
    Alias(_, node, ancestors) {
      const target = node.resolve(document);
      if (target === undefined)
        throw new LineError(
          findLine(node),
          'a value that begins with * is an alias in YAML; put the value in quotes',
        );
      if (ancestors.includes(target))
        throw new LineError(
          findLine(node),
          'this alias refers to a value that contains it; remove the alias',
        );
    },
  });
  // The default of 100 would refuse a file whose 101 flags share their defaults.
  return document.toJS({ mapAsMap: true, maxAliasCount: 10_000 }) as Setting;
}
