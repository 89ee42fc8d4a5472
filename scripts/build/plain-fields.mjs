/**
 * A bundler plugin that turns `#private` members into plain ones. V8's Maglev compiler calls a
 * generic stub for each write of a private field, and inlines a plain one. Together with top-level
 * `var`, this makes a sequential write 1.15 times as fast.
 *
 * Plain fields are enumerable, so classes whose objects are logged or reach an application keep
 * their private ones: errors, and everything that the SDK uses.
 */
import { createHash } from 'node:crypto';
import path from 'node:path';
import { parseAst } from 'rolldown/parseAst';
import { ROOT } from '../prepare.mjs';

const KEPT_FOLDERS = /^(api|client|node_modules)\//;

/** The servers share most of their files. */
const renamed = new Map();

export const PLAIN_FIELDS = {
  name: 'plain-fields',
  transform: {
    filter: { id: /\.ts$/, code: /\.#\w/ },
    handler(code, id) {
      const file = path.relative(ROOT, id).replaceAll(path.sep, '/');
      if (KEPT_FOLDERS.test(file)) return undefined;
      if (!renamed.has(file)) renamed.set(file, renamePrivateMembers(code, file));
      return renamed.get(file);
    },
  },
};

/** `#count` becomes `count$1a2b3c`. The suffix is the class's own, so a subclass can't collide. */
export function renamePrivateMembers(code, file) {
  const edits = [];
  const visit = (node, parent, classes) => {
    if (node?.type === undefined) return;
    if (node.type === 'PrivateIdentifier') {
      const declares = ({ key }) => key?.type === node.type && key.name === node.name;
      const owner = classes.findLast(({ body }) => body.body.some(declares));
      if (owner.superClass?.name?.endsWith('Error')) return;
      const suffix = createHash('sha256').update(`${file}:${owner.start}`).digest('hex').slice(0, 6);
      const name = `${node.name}$${suffix}`;
      edits.push({ ...node, text: parent.operator === 'in' ? `'${name}'` : name });
    }
    const inner = node.body?.type === 'ClassBody' ? [...classes, node] : classes;
    for (const child of Object.values(node))
      if (Array.isArray(child)) for (const item of child) visit(item, node, inner);
      else visit(child, node, inner);
  };
  visit(parseAst(code, { lang: 'ts' }), undefined, []);
  return edits
    .sort((one, other) => other.start - one.start)
    .reduce((result, { start, end, text }) => result.slice(0, start) + text + result.slice(end), code);
}
