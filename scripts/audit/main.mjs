/**
 * Writes the bill of materials and the notices for the code of others that the package contains.
 * The dependencies that npm installs beside it are not in them, since the user's lock file has
 * those. Neither file has a time or a path of this machine, so every build writes the same.
 *
 * A gap does not fail the build, which also runs where users install from git. It fails
 * `test/scripts/audit.test.ts`.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../prepare.mjs';
import { readContents } from './contents.mjs';
import { NATIVE_CODE } from './native-code.mjs';

const read = (...names) => readFileSync(path.join(ROOT, ...names), 'utf8');
const toPurl = ({ name, version }) => `pkg:npm/${name.replace('@', '%40')}@${version}`;
const MANIFEST = JSON.parse(read('package.json'));

/** Rolldown has taken the helpers that it puts into bundles, such as `__toESM`, from esbuild. */
const ESBUILD_HELPERS = {
  name: 'esbuild',
  repository: 'evanw/esbuild',
  license: 'MIT',
  copyright: 'Copyright (c) 2020 Evan Wallace',
  description: 'The helpers that Rolldown puts into the bundles are derived from those of esbuild.',
  text: read('scripts/audit/licenses/MIT.txt'),
  inFiles: /\.c?js$/,
};

function describePackage(folder, files) {
  const { name, version, license } = JSON.parse(read(folder, 'package.json'));
  const texts = readdirSync(path.join(ROOT, folder))
    .filter((file) => /^(licen[cs]e|copying|notice)/i.test(file))
    .sort()
    .map((file) => read(folder, file));
  const purl = toPurl({ name, version });
  const included = name === 'rolldown' ? [ESBUILD_HELPERS] : (NATIVE_CODE[name]?.parts ?? []);
  const parts = included.map((part) => describePart(part, purl, files));
  return { ref: purl, purl, name, version, license, text: texts.join('\n'), files, parts };
}

function describePart({ repository, tagPrefix = '', product, inFiles = /\.node$/, ...part }, parent, all) {
  const tag = part.version === undefined ? '' : `@${tagPrefix}${part.version}`;
  const purl = `pkg:github/${repository.toLowerCase()}${tag}`;
  // A CPE without a version would match every advisory that the product has ever had.
  const cpe = product && part.version && `cpe:2.3:a:${product}:${part.version}:*:*:*:*:*:*:*`;
  const files = all.filter((file) => inFiles.test(file));
  return { ...part, ref: `${parent}|${part.name}`, cpe, purl, files, parts: [] };
}

function listPackages() {
  const filesByFolder = new Map();
  for (const [file, folders] of readContents())
    for (const folder of folders) filesByFolder.set(folder, [...(filesByFolder.get(folder) ?? []), file]);
  // One version may be installed in several folders.
  const byRef = new Map();
  for (const [folder, files] of filesByFolder) {
    const found = describePackage(folder, files);
    byRef.set(found.ref, {
      ...found,
      files: [...new Set([...files, ...(byRef.get(found.ref)?.files ?? [])])].sort(),
    });
  }
  const packages = [...byRef.values()].sort((a, b) => (a.ref < b.ref ? -1 : 1));
  // Some packages of AWS only name this licence. Unlike others, its text is the same for everybody.
  const apache = packages.find(({ license, text }) => license === 'Apache-2.0' && text !== '');
  return packages.map((one) =>
    one.license === 'Apache-2.0' && one.text === '' ? { ...one, text: apache?.text } : one,
  );
}

function toComponent({ ref, name, version, description, license, copyright, cpe, purl, files }) {
  return {
    type: 'library',
    'bom-ref': ref,
    name,
    version,
    description,
    licenses: license && [/\s/.test(license) ? { expression: license } : { license: { id: license } }],
    copyright,
    cpe,
    purl,
    evidence: { occurrences: files.map((location) => ({ location })) },
  };
}

/** The components are one flat list, since some scanners don't look into nested ones. */
function toBill(packages, components) {
  const { name, version, license } = MANIFEST;
  const own = { ref: toPurl(MANIFEST), parts: packages };
  return {
    $schema: 'http://cyclonedx.org/schema/bom-1.6.schema.json',
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: {
      component: {
        type: 'application',
        'bom-ref': own.ref,
        name,
        version,
        licenses: [{ license: { id: license } }],
        purl: own.ref,
      },
    },
    components: components.map(toComponent),
    dependencies: [own, ...packages.filter(({ parts }) => parts.length > 0)].map(({ ref, parts }) => ({
      ref,
      dependsOn: parts.map((part) => part.ref),
    })),
  };
}

/** Each text is printed once, below the components that have it. */
function toNotices(components) {
  const headsByText = new Map();
  for (const { name, version, license, copyright, description, text = '' } of components) {
    const title = `${[name, version].join(' ').trim()} (${license})`;
    const terms = text.replaceAll('\r\n', '\n').replace(/^\n+/, '').trimEnd();
    const head = [title, copyright, description].filter(Boolean).join('\n  ');
    headsByText.set(terms, [...(headsByText.get(terms) ?? []), head]);
  }
  return [
    `${MANIFEST.name} ${MANIFEST.version} contains the following software of others.\n` +
      'sbom.cdx.json names the files that hold each component.\n',
    ...[...headsByText].map(([terms, heads]) => `${heads.join('\n')}\n${'-'.repeat(80)}\n${terms}\n`),
  ].join(`\n${'='.repeat(80)}\n`);
}

const packages = listPackages();
const components = packages.flatMap((one) => [one, ...one.parts]);
writeFileSync(path.join(ROOT, 'dist/THIRD-PARTY-NOTICES.txt'), toNotices(components));
writeFileSync(
  path.join(ROOT, 'dist/sbom.cdx.json'),
  `${JSON.stringify(toBill(packages, components), undefined, 2)}\n`,
);
