/** The two steps of the build that run the TypeScript compiler. Neither checks types. */
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT, run } from '../prepare.mjs';

const BUILT = path.join(ROOT, 'dist/built');

function runCompiler(sources, options) {
  const config = {
    extends: '../../tsconfig.json',
    compilerOptions: { noCheck: true, incremental: false, tsBuildInfoFile: null, ...options },
    files: sources.map((file) => `../../${file}`),
    include: [],
  };
  mkdirSync(BUILT, { recursive: true });
  writeFileSync(path.join(BUILT, 'tsconfig.json'), JSON.stringify(config));
  return run([process.execPath, 'node_modules/typescript-7/bin/tsc', '--project', BUILT]);
}

/**
 * Compiles these files into `dist/`. With `isolatedModules`, a file's output doesn't depend on its
 * imports, so the compiler needn't spend five seconds on reading them.
 */
export function compileModules(files) {
  // Users may keep their own programs in the clone.
  const config = readFileSync(path.join(ROOT, 'tsconfig.json'), 'utf8').replace(/^ *\/\/.*/gm, '');
  const folders = JSON.parse(config).include.map((entry) => entry.split('/')[0]);
  const sources = files.filter((file) => /(?<!\.d)\.ts$/.test(file) && folders.includes(file.split('/')[0]));
  return sources.length === 0 ? 0 : runCompiler(sources, { noResolve: true, types: [], lib: ['es5'] });
}

/** Writes the declarations that package.json lists. */
export async function writeDeclarations() {
  const { files } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'));
  const names = files.filter((file) => file.endsWith('.d.ts')).map((file) => file.replace('dist/', ''));
  const outDir = path.join(BUILT, 'declarations');
  const sources = names.map((name) => name.replace('.d.ts', '.ts'));
  const code = await runCompiler(sources, { declaration: true, emitDeclarationOnly: true, outDir });
  if (code !== 0) return code;
  for (const name of names)
    for (const folder of ['dist', 'dist/types'])
      cpSync(path.join(outDir, name), path.join(ROOT, folder, name));
  // Under `module: node16`, a CommonJS program may use only declarations that are CommonJS.
  writeFileSync(path.join(ROOT, 'dist/types/package.json'), '{ "type": "commonjs" }\n');
  rmSync(outDir, { recursive: true });
  return 0;
}
