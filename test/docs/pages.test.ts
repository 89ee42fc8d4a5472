/** What can be checked in the manual without following it. */

import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test from 'ava';
import { parse } from 'yaml';
import { PATHS } from '../../api/paths.js';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { loadConfig } from '../../configs/load.js';
import { longTest } from '../support/size.js';
import { Addresses } from './addresses.js';
import { blocksOf, readPage, stepsOf } from './blocks.js';
import { matchesAll, matchesSome } from './output.js';

function findFiles(folder: string): readonly string[] {
  return readdirSync(path.join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const name = path.join(folder, entry.name);
    if (/^(\.|dist|data$|node_modules$)/.test(entry.name)) return [];
    return entry.isDirectory() ? findFiles(name) : [name];
  });
}

const repository = findFiles('.');
const pages = repository.filter((file) => file.endsWith('.md'));
const blocks = pages.flatMap((page) =>
  blocksOf(readPage(page)).map((block) => ({ ...block, page, where: `${page}:${block.line}` })),
);
const { scripts } = JSON.parse(readPage('package.json')) as { readonly scripts: Record<string, string> };

const withoutBlocks = (page: string): string => readPage(page).replace(/^ *```[^]*?^ *```/gm, '');

/** As GitHub makes them; a repeated heading gets a number. */
function readAnchors(page: string): readonly string[] {
  const slugs = [...withoutBlocks(page).matchAll(/^#+ (.*)$/gm)].map(([, title = '']) =>
    title
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_\- ]/gu, '')
      .replaceAll(' ', '-'),
  );
  return slugs.map((slug, at) => {
    const earlier = slugs.slice(0, at).filter((other) => other === slug).length;
    return earlier === 0 ? slug : `${slug}-${earlier}`;
  });
}

/** The links of a page within the repository. */
function readLinks(page: string) {
  const text = withoutBlocks(page).replace(/`[^`\n]*`/g, '');
  return [...text.matchAll(/\]\(([^)\s]+)\)|^\[[^\]]+\]: (\S+)$/gm)]
    .map(([, inline, defined = '']) => inline ?? defined)
    .filter((link) => !/^https?:/.test(link))
    .map((link) => {
      const [file = '', anchor] = link.split('#');
      return { link, anchor, target: file === '' ? page : path.join(path.dirname(page), file) };
    });
}

test('every link leads to a file, and to a heading that it has', (t) => {
  t.true(pages.includes('examples/README.md'));
  const anchors = new Map(pages.map((page) => [page, readAnchors(page)]));
  const broken = pages.flatMap((page) =>
    readLinks(page)
      .filter(({ target, anchor }) =>
        anchor === undefined ? !existsSync(path.join(ROOT, target)) : !anchors.get(target)?.includes(anchor),
      )
      .map(({ link }) => `${page}: ${link}`),
  );
  t.deepEqual(broken, []);
});

test('every source file and test folder that a page names exists', (t) => {
  const pathPattern = /(?<![\w/.*-])(\w[\w.-]*\/[\w/.-]+\.(tsx?|mjs)\b|test\/[\w/.-]+\/(?=`))/g;
  const named = pages
    .filter((page) => page !== 'CHANGELOG.md')
    .flatMap((page) => (readPage(page).match(pathPattern) ?? []).map((file) => ({ page, file })));
  t.true(named.some(({ file }) => file === 'server/node/proposals/quota-guard.ts'));
  // A page about one folder may shorten the path of a source file. Tests share too many names.
  const exists = (file: string): boolean =>
    ['.', 'test'].some((folder) => existsSync(path.join(ROOT, folder, file))) ||
    (!file.endsWith('.test.ts') && repository.some((other) => other.endsWith(`/${file}`)));
  // The recipe for a new operation creates this file.
  const missing = named.filter(
    ({ file }) => !exists(file) && file !== 'state-machine/kv/operations/append.ts',
  );
  t.deepEqual(missing, []);
});

test('every page of docs/ is within two clicks of the README', (t) => {
  const follow = (page: string): string[] =>
    readLinks(page)
      .map(({ target }) => target)
      .filter((target) => pages.includes(target));
  const linked = [...new Set(follow('README.md'))];
  const reached = new Set([...linked, ...linked.flatMap(follow)]);
  t.deepEqual(
    pages.filter((page) => page.startsWith('docs/') && !reached.has(page)),
    [],
  );
});

test('the npm commands of the manual exist, and npm start runs the program that is tested', (t) => {
  const manual = pages.filter((page) => page !== 'CHANGELOG.md').map(readPage);
  const names = [...manual.join('\n').matchAll(/\bnpm run (?:-s )?([a-z:]+)/g)].map(([, name = '']) => name);
  t.true(names.includes('demo'));
  t.deepEqual(
    names.filter((name) => !(name in scripts)),
    [],
  );
  t.is(scripts['start'], 'exec node scripts/run.mjs dist/scripts/cluster.js');
});

test('the guides import only from the package that the README installs, and what it exports', (t) => {
  const { exports } = JSON.parse(readPage('package.json')) as { readonly exports: object };
  const exported = Object.keys(exports).map((entry) => path.posix.join('quorumkv', entry));
  // The pages in client/ are the manual of the package quorumkv-client.
  const imports = blocks
    .filter(({ page }) => !page.startsWith('client/'))
    .flatMap(({ text, where }) =>
      [...text.matchAll(/\b(?:from|import|require)[ (]['"](quorumkv[^'"]*)/g)].map(([, name = '']) => ({
        name,
        where,
      })),
    );
  t.true(imports.some(({ name }) => name === 'quorumkv/node'));
  t.deepEqual(
    imports.filter(({ name }) => !exported.includes(name)),
    [],
  );
});

test('the first page for contributors is short, and the files on their way exist', (t) => {
  t.true(readPage('CONTRIBUTING.md').length < 6000, 'move the details to docs/internals/');
  const folders = readdirSync(ROOT);
  const text = ['CONTRIBUTING.md', 'docs/internals/architecture.md', 'docs/internals/new-operation.md'].map(
    withoutBlocks,
  );
  const files = [...text.join().matchAll(/`(([\w-]+)\/[\w/.-]+\.\w+)`/g)]
    .filter(([, , folder = '']) => folders.includes(folder))
    .map(([, file = '']) => file);
  t.true(files.includes('server/node/proposals/quota-guard.ts'));
  // The recipe creates this one.
  t.deepEqual(
    files.filter(
      (file) => !existsSync(path.join(ROOT, file)) && file !== 'state-machine/kv/operations/append.ts',
    ),
    [],
  );
});

test('every path for clients is described', (t) => {
  const described = pages
    .filter((page) => /^docs\/(applications\/http-api|reference\/http)\.md$/.test(page))
    .map(readPage);
  const missing = Object.values(PATHS).filter((route) => !described.some((text) => text.includes(route)));
  t.deepEqual(
    missing.filter((route) => route !== PATHS.rpc),
    [],
  );
});

test('every alarm and every alert rule has its section in the guide to alarms', (t) => {
  const [, union = ''] = /interface Alarm \{[^]*?readonly type:([^;]+);/.exec(
    readPage('api/observability.ts'),
  )!;
  const alarms = [...union.matchAll(/'([a-z-]+)'/g)].map(([, type = '']) => type);
  const rules = [...readPage('deploy/helm/quorumkv/prometheus-alerts.yaml').matchAll(/- alert: (\w+)/g)].map(
    ([, name = '']) => name,
  );
  t.true(alarms.includes('no-leader') && rules.includes('QuorumkvNoLeader'));
  const headings = [...readPage('docs/operations/alarms.md').matchAll(/^### (.*)$/gm)];
  const explained = headings.flatMap(([, title = '']) => title.replaceAll('`', '').split(', '));
  t.deepEqual(explained.toSorted(), [...alarms, ...new Set(rules)].toSorted());
});

test('the messages that the page for trouble quotes are in the source', (t) => {
  const source = ['apps/cli', 'backup', 'configs', 'persistence', 'scripts', 'server', 'snapshot', 'system']
    .flatMap((folder) =>
      readdirSync(path.join(ROOT, folder), { recursive: true, encoding: 'utf8' })
        .filter((name) => name.endsWith('.ts'))
        .map((name) => readPage(path.join(folder, name))),
    )
    .join('\n')
    // A comment may still contain the old wording of a message.
    .replace(/^ *(?:\/\/|\/?\*).*$/gm, '');
  const remedies = ['operations/troubleshooting', 'operations/alarms', 'reference/start']
    .map((page) => readPage(`docs/${page}.md`))
    .join('');
  const tables = remedies.match(/^\| message .*\n(?:\|.*\n)+/gm) ?? [];
  const spansOf = (text: string): string[] => [...text.matchAll(/`([^`]+)`/g)].map(([, span = '']) => span);
  const inTables = (tables.join('').match(/^\|[^|]*/gm) ?? []).flatMap(spansOf);
  // Outside the first column, a quote is three or more plain words that are not a command.
  const inProse = spansOf(remedies.replace(/^```[^]*?^```/gm, '')).filter((span) =>
    /^(?!kv |mv |npm |npx )[a-z…]+(?: [a-z…][a-z',-]*){2,}$/.test(span),
  );
  const quoted = [...inTables, ...inProse].flatMap((text) => text.split('…'));
  t.true(quoted.includes('is running as a single-node cluster'));
  t.true(quoted.includes('is in use by a running process'));
  t.deepEqual(
    quoted.filter((part) => !source.includes(part.trim())),
    [],
  );
});

test('the heading that errors name exists', (t) => {
  t.true(readAnchors('docs/operations/troubleshooting.md').includes('an-entry-stops-every-node'));
});

test('the guide to production takes at most 20 commands, counted on each machine', (t) => {
  const [setup = ''] = readPage('docs/operations/production.md').split('## Renew the certificates');
  // The user of an application is no part of the cluster's setup.
  const counts = blocksOf(setup.replace(/^## 6\.[^]*?^## /m, ''))
    .filter(({ attributes }) => !attributes.has('skip'))
    .map(({ text, attributes }) => {
      const commands = stepsOf(text).flatMap(({ command }) => command.split('&&'));
      return commands.length * (attributes.get('on') ?? 'main').split(',').length;
    });
  const total = counts.reduce((sum, count) => sum + count);
  t.true(total <= 20, `it takes ${total}`);
});

test('the configurations of the manual are valid', (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-pages-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const file = path.join(folder, 'node.yaml');
  for (const { language, attributes, text, where } of blocks) {
    if (language !== 'yaml') continue;
    t.notThrows(() => void parse(text), where);
    // The reader starts nodes with the files that it saves, and other programs' files are skipped.
    if (attributes.has('file') || attributes.has('skip')) continue;
    writeFileSync(file, text);
    const variables = [...text.matchAll(/\$\{(\w+)\}/g)].map(
      ([, name = '']) => [name, 'x'.repeat(32)] as const,
    );
    t.notThrows(() => loadConfig(file, { ...Object.fromEntries(variables), KV_NODE_ID: 'node1' }), where);
  }
});

test("the README shows the first node's file as it is", (t) => {
  const { text } = blocks.find(({ page, language }) => page === 'README.md' && language === 'yaml')!;
  t.deepEqual(parse(text), parse(readPage('configs/config1.yaml')));
});

longTest('shell blocks parse, and the files of the repository that they name exist', (t) => {
  const shown = blocks.filter(({ language, page }) => language === 'sh' && !page.startsWith('client/'));
  for (const { text, where } of shown) {
    t.is(spawnSync('bash', ['-n'], { input: text, encoding: 'utf8' }).stderr, '', where);
    for (const [file] of text.matchAll(/\b(?:configs|deploy|examples)\/[\w/.-]+\.\w+/g))
      t.true(existsSync(path.join(ROOT, file)), `${where}: ${file}`);
  }
});

/** The text of the generated reference for each program and command, by its heading. */
function readReference(): ReadonlyMap<string, string> {
  const text = readPage('docs/reference/cli.md') + readPage('docs/reference/programs.md');
  const sections = text.split(/^#+ /m).map((section) => [section.split('\n')[0]!, section] as const);
  // A synonym has only a row in a table.
  const synonyms = [...text.matchAll(/^\| `(kv [a-z ]+) \[options\].*/gm)].map(
    ([row, name = '']) => [name, row] as const,
  );
  return new Map([...synonyms, ...sections].map(([title, section]) => [title.replaceAll('`', ''), section]));
}

test('the commands and options that the manual names exist, also where no test runs them', (t) => {
  const reference = readReference();
  const general = [...reference]
    .filter(([title]) => !/^(kv|Common options)/.test(title))
    .map(([, text]) => text);
  const written = pages.filter(
    (page) => !/CHANGELOG|results\//.test(page) && !readPage(page).startsWith('<!-- Generated '),
  );
  const unknown = written.flatMap((page) => {
    const text = readPage(page).replaceAll('\\\n', ' ');
    const calls = [...text.matchAll(/(?:^|`|npx )(kv(?:-server|-gateway|-manager)? [^`|#\n]+)/gm)];
    return calls.flatMap(([, call = '']) => {
      if (call.startsWith('kv help')) return [];
      const words = call.replace(/^kv (-e|--endpoints) \S+/, 'kv').split(/\s+/);
      const names = [4, 3, 2, 1].map((count) => words.slice(0, count).join(' '));
      const name = names.find((one) => reference.has(one)) ?? '';
      const isGroup = [...reference.keys()].some((title) => title.startsWith(`${name} `));
      const hasOtherCommand = isGroup && /^[a-z]/.test(words[name.split(' ').length] ?? '');
      const section = hasOtherCommand ? undefined : reference.get(name);
      const known = `${section}${words[0] === 'kv' ? general.join() : ''}`.match(/--[\w-]+/g) ?? [];
      const options = call.match(/(?<= )--[\w-]+/g) ?? [];
      const isKnown = section !== undefined && options.every((one) => [...known, '--help'].includes(one));
      return isKnown ? [] : [`${page}: ${call}`];
    });
  });
  t.deepEqual(unknown, []);
});

longTest('the single node without a file has valid options', (t) => {
  const shown = [...readPage('docs/operations/configuration.md').matchAll(/npx kv-server (--id [^`\n]+)/g)];
  t.true(shown.length > 0);
  for (const [, options = ''] of shown) {
    const args = [path.join(ROOT, 'bin/kv-server.js'), ...options.split(' '), '--check'];
    const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
    t.is(status, 0, stderr);
  }
});

test('the reader notices output that differs from a page', (t) => {
  t.true(matchesAll(['term 2', '…', 'a … c'], 'term  2\n\nx\ny\na b c\n', false));
  t.false(matchesAll(['term 2'], 'term 3\n', false));
  t.true(matchesAll(['term 2'], 'term 3\n', true));
  t.false(matchesAll(['term 2'], 'term 2\nerror\n', true));
  t.true(matchesSome(['b', 'a'], 'a\nlog\nb\n', false));
  t.false(matchesSome(['b', 'a'], 'a\nlog b\n', false));
});

test('the reader replaces every address, or refuses the command', async (t) => {
  const addresses = new Addresses();
  const command = 'kv -e 10.0.0.1:8080,https://kv.example.com:8080';
  const local = await addresses.localize(command);
  t.regex(local, /^kv -e 127\.[\d.]+:\d+,https:\/\/127\.[\d.]+:\d+$/);
  t.is(addresses.restore(local), command);
  t.regex(await addresses.localize('kv init a --nodes 10.0.0.2,kv3'), / 127\.[\d.]+:\d+,127\.[\d.]+:\d+$/);
  for (const other of ['curl https://example.com/', 'kv -e 10.0.0.$n:8080', 'kv -e ${HOST}:8080'])
    await t.throwsAsync(addresses.localize(other), { message: /can't replace/ });
});
