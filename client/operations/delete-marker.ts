// Apart from `update.ts`, whose declarations need the types of Node.js.

/** Return this from the callback of `update` to delete the key. */
export const DELETE = Symbol.for('quorumkv.delete') as symbol & { readonly marker: 'DELETE' };
