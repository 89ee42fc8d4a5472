/** Remembers which runs of `npm run test:release` have passed, until the source changes. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';

const OUTPUT_BYTES_MAX = 2 ** 30;

/** The hash covers the committed files, all changes to them, new files, and `variant`. */
function fingerprintSource(root, variant) {
  const git = (...args) =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: OUTPUT_BYTES_MAX });
  const hash = createHash('sha256').update(variant);
  hash.update(git('rev-parse', 'HEAD^{tree}')).update(git('diff', '--binary', 'HEAD'));
  for (const file of git('ls-files', '-z', '--others', '--exclude-standard').split('\0'))
    if (file !== '') hash.update(file).update(readFileSync(path.join(root, file)));
  return hash.digest('hex');
}

export class Checkpoint {
  #file;
  #fingerprint;
  /** The counts of each run that has passed, by its name. */
  passed = {};

  /** `variant` stands for whatever else changes the tests, such as their sizes. */
  constructor(root, variant) {
    this.#file = path.join(root, 'dist/release-tests.json');
    this.#fingerprint = fingerprintSource(root, variant);
    const saved = existsSync(this.#file) ? JSON.parse(readFileSync(this.#file, 'utf8')) : undefined;
    if (saved?.fingerprint === this.#fingerprint) this.passed = saved.passed;
  }

  add(name, { passed, skipped }) {
    // A run that lacked a program is repeated, since the program may be there next time.
    if (skipped > 0 && process.env.CI !== 'true') return;
    this.passed[name] = { passed, skipped };
    writeFileSync(this.#file, JSON.stringify({ fingerprint: this.#fingerprint, passed: this.passed }));
  }

  remove() {
    rmSync(this.#file, { force: true });
  }
}
