const SOURCES = new URL('../../test/', import.meta.url).href;
const COMPILED = new URL('../../dist/test/', import.meta.url).href;

/** A module hook of Node.js, which resolves the URL of a test's source to its compiled file. */
export function resolve(specifier, context, nextResolve) {
  if (!specifier.startsWith(SOURCES) || !specifier.endsWith('.ts')) return nextResolve(specifier, context);
  return nextResolve(COMPILED + specifier.slice(SOURCES.length).replace(/ts$/, 'js'), context);
}
