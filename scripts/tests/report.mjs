/** What a list prints: its progress, a line for each run, and the details of failures only. */
import { LONG_TEST_SUFFIX } from './plan.mjs';

/** In a log, a line of progress is added after this long without another line. */
const QUIET_MS_MAX = 30_000;
const REDRAW_MS = 500;

/** A test that has passed with the lines that it has logged, or the marker of a file. */
const PASSED = /^ {2}(✔ .*\n( {4,}.*\n)*|- \[todo\] .*\n|\d+ tests? todo\n)/gm;
const SKIPPED = /^ {2}- \[skip\] .*$/gm;

export function formatDuration(ms) {
  const seconds = Math.round(ms / 1000);
  return seconds < 120 ? `${seconds} s` : `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
}

const quote = (text) => `'${text.replaceAll("'", `'\\''`)}'`;

/** The commands that repeat the failed tests of a run. `command` is such as `npm test`. */
export function listRepeats(command, run, failures) {
  if (failures.length === 0) return [`${command} -- --only ${run.name}`];
  // At the start of a pattern of ava, an exclamation mark would negate it.
  const toPattern = (title) => title.replace(LONG_TEST_SUFFIX, '').replace(/^!/, '*');
  return failures.map(
    ({ title, file = run.files[0] }) => `${command} -- ${file} --match ${quote(toPattern(title))}`,
  );
}

export class Report {
  #command;
  #total;
  #startMs = performance.now();
  #lastLineMs = this.#startMs;
  #running = new Set();
  #ended = 0;
  #passedTests = 0;
  #repeats = [];
  #timer = setInterval(() => this.#showProgress(), REDRAW_MS);

  constructor(command, runCount) {
    this.#command = command;
    this.#total = runCount;
  }

  start(run) {
    this.#running.add(run.name);
  }

  countPass() {
    this.#passedTests += 1;
  }

  end(run, { passed, failed, failures, durationMs, output }) {
    const took = formatDuration(durationMs);
    this.#running.delete(run.name);
    this.#ended += 1;
    const position = `[${this.#ended}/${this.#total}]`;
    const counts = `${passed} ${passed === 1 ? 'test' : 'tests'}, ${took}`;
    if (failed === 0) {
      this.#print([`ok ${position} ${run.name} (${counts})`, ...(output.match(SKIPPED) ?? [])].join('\n'));
      return;
    }
    this.#print(`FAILED ${position} ${run.name} (${took})\n${output.replace(PASSED, '').trimEnd()}\n`);
    this.#repeats.push(...listRepeats(this.#command, run, failures));
  }

  close() {
    clearInterval(this.#timer);
    this.#print(`The tests took ${formatDuration(performance.now() - this.#startMs)}.`);
    if (this.#repeats.length > 0)
      this.#print(['\nTo repeat what has failed:', ...this.#repeats].join('\n  '));
  }

  #print(text) {
    if (process.stdout.isTTY) process.stdout.write('\r\x1b[K');
    console.log(text);
    this.#lastLineMs = performance.now();
  }

  #showProgress() {
    const time = formatDuration(performance.now() - this.#startMs);
    const line = `${time}: ${this.#passedTests} tests have passed; running ${[...this.#running].join(', ')}`;
    if (process.stdout.isTTY)
      process.stdout.write(`\r\x1b[K${line.slice(0, (process.stdout.columns || 80) - 1)}`);
    else if (performance.now() - this.#lastLineMs >= QUIET_MS_MAX) this.#print(line);
  }
}
