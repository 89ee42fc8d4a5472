/**
 * Every example of the client's pages is compiled and run, in order, as one program; `console.log`
 * prints what is shown. So are those of the pages on queues and steps, which the manual's reader
 * skips.
 */

import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { rootCertificates } from 'node:tls';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { bySize, longTest } from '../support/size.js';
import { startProxiedNode } from './proxied-node.js';
import { WAIT_MS } from '../support/wait-for.js';
import { blocksOf } from '../docs/blocks.js';

const run = promisify(execFile);

/** The examples in doc comments; each has its own scope. */
function examplesOf(source: string): string[] {
  return [...source.matchAll(/@example\n([^@]*?)(?= \* @| \*\/)/g)].map(([, text = '']) =>
    text
      .split('\n')
      .map((line) => line.replace(/^ *\* ?/, ''))
      .filter((line) => !line.startsWith('```'))
      .join('\n'),
  );
}

const readPrograms = (page: string) =>
  blocksOf(readFileSync(page, 'utf8')).filter(({ language }) => language === 'ts');

test('the examples compile and print what they show', async (t) => {
  const documented = readdirSync('client')
    .filter((name) => name.endsWith('.ts'))
    .flatMap((name) => examplesOf(readFileSync(join('client', name), 'utf8')));
  t.true(documented.length > 10);
  await checkProgram(t, [
    ...['README', 'RULES', 'STORES'].flatMap((page) => readPrograms(`client/${page}.md`)),
    ...documented.map((text) => ({ text: `{\n${text}\n}` })),
  ]);
});

for (const page of ['queues', 'steps'])
  longTest(`the examples of the page about ${page} compile and print what they show`, (t) =>
    checkProgram(t, readPrograms(`docs/applications/${page}.md`)),
  );

longTest('the examples of the guide to coordination compile and print what they show', (t) =>
  checkProgram(t, readPrograms('docs/applications/coordination.md'), 1),
);

async function checkProgram(
  t: ExecutionContext,
  blocks: readonly { readonly text: string }[],
  shownMin = 6,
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
    // The declarations of the package and of Node.js take most of the time.
    skipLibCheck: bySize({ short: true, long: false }),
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
