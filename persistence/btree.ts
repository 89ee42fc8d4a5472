/** The sorted map of `sorted-btree`, in every runtime. */

import imported from 'sorted-btree';

type BTreeClass = typeof imported.default;

/**
 * `sorted-btree` is CommonJS. Node.js and Deno import its exports object, but Bun imports the
 * class.
 */
const loaded = imported as typeof imported | BTreeClass;

export const BTree: BTreeClass = typeof loaded === 'function' ? loaded : loaded.default;
export type BTree<Key, Value> = imported.default<Key, Value>;
