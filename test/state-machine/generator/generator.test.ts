import test, { type ExecutionContext } from 'ava';
import { COMMANDS } from '../../../state-machine/commands.js';
import { longTest } from '../../support/size.js';
import { Run } from './run.js';

/** Returns the commands that the logs of these seeds contain. */
function checkSeeds(t: ExecutionContext, first: number, last: number): string[] {
  const seen = new Set<string>();
  let keptCount = 0;
  for (let seed = first; seed <= last; seed += 1) {
    const run = new Run(seed);
    t.notThrows(() => run.check(), `npm run fuzz:machine -- --seed ${seed}`);
    keptCount += run.kept.compared;
    for (const { op } of run.log.flatMap(({ commands }) => commands)) seen.add(op);
  }
  t.true(keptCount > 0, 'the model has compared kept changes');
  return [...seen].sort();
}

test('no command throws, and no result or row depends on batches, caches or snapshots', (t) => {
  checkSeeds(t, 1, 3);
});

longTest('the same holds for further seeds, which contain every command', (t) => {
  t.deepEqual(checkSeeds(t, 4, 30), Object.keys(COMMANDS).sort());
});
