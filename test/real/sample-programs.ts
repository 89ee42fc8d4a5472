/** Programs that use the client, to be written into a folder where it is installed. */

const BODY = `
async function main() {
  const kv = new KVClient(process.env.KV_ENDPOINTS ?? '');
  await kv.set('greeting', 'hello');
  const failure = await kv.set('greeting', 'again', { ifAbsent: true }).catch((error: unknown) => error);
  const keyv = new KeyvQuorum(process.env.KV_ENDPOINTS ?? '');
  await keyv.set('k', 'v');
  console.log(await kv.get('greeting'), failure instanceof KVError && failure.code, await keyv.get('k'));
  await kv.delete('greeting');
  await keyv.disconnect();
  await kv.close();
}
void main();
`;

export function clientFiles(packageName: string): Record<string, string> {
  const imports = `import { KVClient, KVError } from '${packageName}';
import { KeyvQuorum } from '${packageName}/keyv';
`;
  const requires = `const { KVClient, KVError } = require('${packageName}');
const { KeyvQuorum } = require('${packageName}/keyv');
`;
  const plain = BODY.replace(': unknown', '');
  return {
    'plain.mjs': imports + plain,
    'plain.cjs': requires + plain,
    'typed.mts': imports + BODY,
    'typed.cts': imports + BODY,
    'typed.ts': imports + BODY,
  };
}

const compilerOptions = {
  target: 'ES2022',
  lib: ['ES2022'],
  strict: true,
  skipLibCheck: false,
  types: ['node'],
  rootDir: '.',
  outDir: 'out',
};
const files = ['typed.mts', 'typed.cts'];
const programs = ['out/typed.mjs', 'out/typed.cjs'];

/** The compiled files to run afterwards; with `bundler`, imports can't run without a bundler. */
export const typescriptProjects = {
  node16: { config: { compilerOptions: { ...compilerOptions, module: 'Node16' }, files }, programs },
  nodenext: { config: { compilerOptions: { ...compilerOptions, module: 'NodeNext' }, files }, programs },
  bundler: {
    config: {
      compilerOptions: { ...compilerOptions, module: 'ESNext', moduleResolution: 'Bundler' },
      files: ['typed.ts'],
    },
    programs: [],
  },
};

export const jestTest = (
  packageName: string,
): string => `const { KVClient, KVError } = require('${packageName}');

test('reads, writes and watches', async () => {
  const kv = new KVClient(process.env.KV_ENDPOINTS);
  const { revision } = await kv.set('jest', 'one');
  await expect(kv.set('jest', 'two', { ifAbsent: true })).rejects.toBeInstanceOf(KVError);
  for await (const event of kv.watch({ key: 'jest' }, { fromRevision: revision })) {
    expect(event.value).toBe('one');
    break;
  }
  await kv.close();
}, 60_000);
`;
