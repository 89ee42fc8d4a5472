import { mkdir, readFile, readdir, writeFile } from 'node:fs/promises';
import path from 'node:path';
import test from 'ava';
import { finishConversion } from '../../../persistence/encryption/convert-data.js';
import { inTemporaryDirectory } from '../directories.js';

/** Writes files; their content distinguishes old from new. */
async function write(dataDir: string, files: readonly string[], content: string): Promise<void> {
  for (const name of files) {
    const file = path.join(dataDir, name);
    await mkdir(path.dirname(file), { recursive: true });
    await writeFile(file, content);
  }
}

test('a conversion that a crash interrupted is finished, from any step', (t) =>
  inTemporaryDirectory(async (folder) => {
    const current = ['log/1', 'state/1', 'snapshots/1', 'identity.json', 'datakey.0', 'watermark.0'];
    const converted = ['log/2', 'state/2', 'datakey.0', 'datakey.1', 'identity.json'];
    const moves = ['log', 'datakey.0', 'datakey.1', 'identity.json', 'state'];
    for (let done = 0; done <= moves.length; done += 1) {
      const dataDir = path.join(folder, String(done));
      const isMoved = (file: string): boolean => moves.slice(0, done).includes(file.split('/')[0] ?? '');
      await write(
        dataDir,
        done === 0 ? current : current.filter((file) => !isMoved(file) && file !== 'snapshots/1'),
        'old',
      );
      await write(dataDir, converted.filter(isMoved), 'new');
      await write(
        path.join(dataDir, 'converted'),
        converted.filter((file) => !isMoved(file)),
        'new',
      );
      await mkdir(path.join(dataDir, 'converted'), { recursive: true });
      await finishConversion(dataDir);
      const files = (await readdir(dataDir, { recursive: true }))
        .filter((name) => /\d$|json$/.test(name))
        .sort();
      t.deepEqual(files, [...converted, 'watermark.0'].sort(), `${done} moves`);
      for (const file of files)
        t.is(await readFile(path.join(dataDir, file), 'utf8'), file === 'watermark.0' ? 'old' : 'new', file);
    }
  }));
