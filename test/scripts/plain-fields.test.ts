/** The bundles of the servers have plain fields in place of `#private` ones. */

import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';

const PLUGIN = pathToFileURL(path.join(ROOT, 'scripts/build/plain-fields.mjs')).href;

const PROGRAM = `
  // Wörter 😀 before the classes must not shift the edits.
  class Base {
    #count = 1;
    static #made = 0;
    #double() { return 2 * this.#count; }
    get #text() { return '#count'; }
    describe(other) { return [this.#double(), this.#text, other?.#count, #count in this, ++Base.#made]; }
    nest() {
      const outer = this;
      return new (class { #inner = 5; read() { return outer.#count + this.#inner; } })().read();
    }
  }
  class Derived extends Base { #count = 10; own() { return this.#count; } }
  class Refusal extends Error { #secret = 's'; }
  const derived = new Derived();
  JSON.stringify([derived.describe(new Base()), derived.nest(), derived.own(), Object.keys(new Refusal())]);`;

type Rename<Result> = (code: string, file: string) => Result;

interface Plugin {
  readonly renamePrivateMembers: Rename<string>;
  readonly PLAIN_FIELDS: { transform: { handler: Rename<string | undefined> } };
}

test('renamed members behave like private ones, and errors keep theirs', async (t) => {
  const { renamePrivateMembers } = (await import(PLUGIN)) as Plugin;
  const renamed = renamePrivateMembers(PROGRAM, 'file.ts');
  t.is(runInNewContext(renamed), runInNewContext(PROGRAM));
  t.deepEqual(renamed.match(/#\w+/g), ['#count', '#secret']);
});

test('only the servers have renamed members, and no class of the SDK has any', async (t) => {
  const { PLAIN_FIELDS } = (await import(PLUGIN)) as Plugin;
  for (const file of ['client/client.ts', 'api/failed-keys.ts'])
    t.is(PLAIN_FIELDS.transform.handler(PROGRAM, path.join(ROOT, file)), undefined);
  const folder = path.join(ROOT, 'dist/bundle');
  const renamed = readdirSync(folder).filter((name) =>
    /this\.\w+\$[\da-f]{6}\b/.test(readFileSync(path.join(folder, name), 'utf8')),
  );
  t.true(renamed.includes('kv-server.js'));
  t.deepEqual(
    renamed.filter((name) => !/^(kv-server|kv-gateway|node-worker)\b/.test(name)),
    [],
  );
});
