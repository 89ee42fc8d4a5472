/**
 * Some tests are repeated for each of several variants, such as package managers or releases of
 * Node.js. `MATRIX=reduced` declares them only for a few, which docs/internals/testing.md lists.
 */

const matrix = process.env['MATRIX'] ?? 'full';
if (!['full', 'reduced'].includes(matrix))
  throw new Error(`MATRIX is "${matrix}"; set it to full or reduced`);

export const isFullMatrix = matrix === 'full';
