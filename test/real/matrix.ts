/**
 * Some tests are repeated for each of several variants, such as package managers or releases of
 * Node.js. `npm run test:long` sets `MATRIX=reduced`, and declares them only for a few.
 * `npm run test:release` runs each test file that imports this module again, with all variants.
 */

const matrix = process.env['MATRIX'] ?? 'full';
if (!['full', 'reduced'].includes(matrix))
  throw new Error(`MATRIX is "${matrix}"; set it to full or reduced`);

export const isFullMatrix = matrix === 'full';
