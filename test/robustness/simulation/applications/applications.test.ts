import test from 'ava';
import { leftOut, type Test } from '../../../support/needs.js';
import { bySize, longTest } from '../../../support/size.js';
import { type Episode, runApplications } from './run.js';
import { SOURCES } from './sources.js';

for (let seed = 1; seed <= 7; seed += 1) {
  // Only the release tests run the seeds after the second.
  const { serial } = seed <= 2 ? longTest : bySize<Test>({ short: leftOut, long: test });
  serial(`the examples recover from faults and outages without a restart, seed ${seed}`, async (t) => {
    await t.notThrowsAsync(runApplications(seed));
  });
}

function replaceIn(source: string, pattern: RegExp, replacement: string): string {
  if (!pattern.test(source)) throw new Error(`the example has no ${pattern}`);
  return source.replace(pattern, replacement);
}

const OUTAGE: Episode = { trouble: 'all nodes crash', ms: 12_000, hasFaults: false };

longTest.serial('the check finds a service that registers with a plain lease', async (t) => {
  const service = replaceIn(
    SOURCES.service,
    /kv\.register(\(.*\));/,
    '(await kv.lease()).set$1;\nregistration.onChange = () => undefined;',
  );
  const message = /not working .* a time to live later: registry\n/;
  await t.throwsAsync(runApplications(1, [OUTAGE], { ...SOURCES, service }), { message });
});

longTest.serial('the check finds a scheduler that campaigns only once', async (t) => {
  const scheduler = replaceIn(
    SOURCES.scheduler,
    /\.lead\([^]*/,
    '.campaign(name).then(schedule).catch(() => undefined);',
  );
  await t.throwsAsync(runApplications(1, [OUTAGE], { ...SOURCES, scheduler }), { message: /: scheduler\n/ });
});

longTest.serial('the check finds a scheduler that writes without fencing', async (t) => {
  const unfenced = replaceIn(SOURCES.scheduler, /\.check\(leadership\)/, '');
  const scheduler = unfenced.replaceAll('{ signal }', '{}');
  const freeze: Episode = { ...OUTAGE, trouble: 'the holders freeze' };
  await t.throwsAsync(runApplications(1, [freeze], { ...SOURCES, scheduler }), { message: /not fenced off/ });
});
