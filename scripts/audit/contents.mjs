/** Which installed packages each file of the build has code of. The bundlers record that here. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';

const ROOT = path.join(import.meta.dirname, '../..');
const recordOf = (folder) => path.join(ROOT, 'dist/built', `${folder}.contents.json`);
const toPosix = (file) => file.replaceAll(path.sep, '/');

/** The folder of the package that a module belongs to. A bundler also adds helpers of its own. */
function findPackage(moduleId) {
  const [, bundler] = /^.(rolldown|vite)\//.exec(moduleId) ?? [];
  if (bundler !== undefined) return [`node_modules/${bundler}`];
  const file = toPosix(path.relative(ROOT, moduleId.replace('\0', '')));
  return /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? [];
}

/**
 * @param folder the name of the folder in `dist/`
 * @param outputs the chunks and assets that Rolldown or Vite has written there
 */
export function recordContents(folder, outputs) {
  const contents = outputs.map(({ fileName, moduleIds = [] }) => {
    // Vite counts a style sheet as a module of the script that imports it.
    const styles = outputs.flatMap(({ viteMetadata, moduleIds: ids }) =>
      viteMetadata?.importedCss.has(fileName) ? ids.filter((id) => id.endsWith('.css')) : [],
    );
    return [`dist/${folder}/${fileName}`, [...new Set([...moduleIds, ...styles].flatMap(findPackage))]];
  });
  mkdirSync(path.dirname(recordOf(folder)), { recursive: true });
  writeFileSync(recordOf(folder), JSON.stringify(Object.fromEntries(contents)));
}

/** The folders of the packages in each file of the bundles, the console and the vendor folders. */
export function readContents() {
  const vendor = path.join(ROOT, 'dist/vendor');
  const copied = readdirSync(vendor, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => path.relative(vendor, path.join(entry.parentPath, entry.name)))
    .map((file) => [`dist/vendor/${toPosix(file)}`, findPackage(path.join(ROOT, 'node_modules', file))]);
  const bundled = ['bundle', 'ui'].flatMap((folder) =>
    Object.entries(JSON.parse(readFileSync(recordOf(folder), 'utf8'))),
  );
  // Rolldown names each module in a comment.
  const inSdk = readdirSync(path.join(ROOT, 'client/dist/vendor')).map((name) => {
    const file = `client/dist/vendor/${name}`;
    const modules = readFileSync(path.join(ROOT, file), 'utf8').match(/(?<=^\/\/ )node_modules\/.*/gm) ?? [];
    return [file, [...new Set(modules.flatMap((id) => findPackage(path.join(ROOT, id))))]];
  });
  return new Map([...copied, ...bundled, ...inSdk].sort(([a], [b]) => (a < b ? -1 : 1)));
}
