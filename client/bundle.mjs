/** Bundles with rolldown, and collects the licenses of bundled packages in `LICENSES.txt`. */
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { build } from 'rolldown';

const COMMON = {
  platform: 'node',
  resolve: { extensionAlias: { '.js': ['.ts', '.js'] } },
  // `depd` uses `eval`; `got` is loaded when needed by the client, but at once by the manager.
  checks: { eval: false, ineffectiveDynamicImport: false },
  logLevel: 'warn',
};

/** @param {import('rolldown').BuildOptions[]} bundles all are written to `dir` */
export async function bundle(dir, bundles) {
  const results = [];
  for (const { output, resolve, ...options } of bundles) {
    results.push(
      await build({
        ...COMMON,
        ...options,
        resolve: { ...COMMON.resolve, ...resolve },
        output: { dir, ...output },
      }),
    );
  }
  const written = new Set(results.flatMap((result) => result.output.map((file) => file.fileName)));
  for (const name of readdirSync(dir))
    if (/\.c?js$/.test(name) && !written.has(name)) rmSync(path.join(dir, name));
  const modules = results.flatMap((result) => result.output.flatMap((file) => file.moduleIds ?? []));
  writeFileSync(path.join(dir, 'LICENSES.txt'), licensesOf(modules));
}

function licensesOf(modules) {
  const folders = new Set();
  for (const id of modules) {
    const folder = /^.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/.exec(id)?.[0];
    if (folder !== undefined) folders.add(folder.replace(/^\0/, ''));
  }
  const texts = [...folders].filter((folder) => existsSync(path.join(folder, 'package.json'))).map(licenseOf);
  return [...new Set(texts)].sort().join(`\n${'-'.repeat(80)}\n\n`);
}

function licenseOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8'));
  const file = readdirSync(folder).find((one) => /^licen[cs]e/i.test(one));
  const text = file === undefined ? '' : `\n${readFileSync(path.join(folder, file), 'utf8').trim()}\n`;
  return `${name} ${version} (${license})\n${text}`;
}
