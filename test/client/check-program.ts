/** Compiles and runs examples as one program, whose `console.log` must print what they show. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { rootCertificates } from 'node:tls';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { WAIT_MS } from '../support/wait-for.js';
import { startProxiedNode } from './proxied-node.js';

const run = promisify(execFile);

/** The examples in doc comments; each has its own scope. */
export function examplesOf(source: string): string[] {
  return [...source.matchAll(/@example\n([^@]*?)(?= \* @| \*\/)/g)].map(([, text = '']) =>
    text
      .split('\n')
      .map((line) => line.replace(/^ *\* ?/, ''))
      .filter((line) => !line.startsWith('```'))
      .join('\n'),
  );
}

export async function checkProgram(
  t: ExecutionContext,
  blocks: readonly { readonly text: string }[],
  { shownMin = 6, skipLibCheck = true } = {},
): Promise<void> {
  const { address } = await (await startProxiedNode(t)).serve();
  const source = blocks.map(({ text }) => text).join('\n');
  const lines = source.split('\n');
  const imports = lines.filter((line) => line.startsWith('import '));
  const rest = lines.filter((line) => !line.startsWith('import '));
  const folder = mkdtempSync(join(tmpdir(), 'kv-readme-'));
  const [ca = ''] = rootCertificates;
  writeFileSync(join(folder, 'ca.pem'), ca);
  const program = [...imports, ...rest, 'await kv.close();']
    .join('\n')
    .replaceAll("from 'quorumkv'", "from 'quorumkv-client'")
    .replace(/localhost:\d{4}/g, address)
    .replace('/etc/kv/ca.pem', join(folder, 'ca.pem'));

  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'));
  writeFileSync(join(folder, 'package.json'), '{"type": "module"}');
  writeFileSync(join(folder, 'main.ts'), program);
  const compilerOptions = {
    target: 'ES2022',
    lib: ['ES2022', 'ESNext.Disposable'],
    module: 'NodeNext',
    strict: true,
    types: ['node'],
    skipLibCheck,
  };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['main.ts'] }));
  const compiled = await run(process.execPath, [
    resolve('node_modules/typescript-7/bin/tsc'),
    '-p',
    folder,
  ]).then(
    () => '',
    (error: unknown) => (error as { stdout: string }).stdout,
  );
  t.is(compiled, '');
  const { stdout } = await run(process.execPath, [join(folder, 'main.js')], { timeout: WAIT_MS });
  const shown = [...source.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)].map(([, text]) => text);
  t.true(shown.length >= shownMin);
  t.deepEqual(stdout.trim().split('\n'), shown);
}
