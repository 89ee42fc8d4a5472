/** How claims end: a slow result keeps its claim, and only a fact ends a job. */

import test from 'ava';
import type { Job, JobOptions } from '../../../client/index.js';
import { isClaim, setUpWired, type Wire } from './wired-queue.js';
import { longTest } from '../../support/size.js';

const TIMES = { runTimeoutMs: 6000, backoffMs: 0 };

/** Its first run reserves a seat, and then has a step that ends only with its signal. */
function startOrder({ kv }: ReturnType<typeof setUpWired>) {
  const log: string[] = [];
  let onEnd = (): void => undefined;
  const ended = new Promise<void>((resolve) => (onEnd = resolve));
  const handler = async (job: Job): Promise<void> => {
    const aborted = () => new Promise((resolve) => job.signal.addEventListener('abort', resolve));
    try {
      await job.step('reserve', () => void log.push('reserve'));
      await job.step('slow', async () => {
        if (job.attempt === 1) await aborted();
      });
      await job.step('ship', () => void log.push('ship'));
    } catch {
      log.push('undo');
    }
    onEnd();
  };
  kv.queue('jobs').work(handler, { concurrency: 2, ttlMs: 6000, onError: () => undefined });
  return ended.then(() => log);
}

/** The first answer to a claim is lost, so the run is older for the cluster than for its worker. */
function setUpLateClaim(wire: Wire = (_, send) => send()) {
  let isLost = false;
  const scene = setUpWired(async (text, send) => {
    const answer = await wire(text, send);
    if (isLost || !isClaim(text)) return answer;
    isLost = true;
    await scene.sleep(2500);
    return { kind: 'failed', sent: true, timedOutMs: undefined, cause: new Error('the connection broke') };
  });
  return scene;
}

test('a run that the cluster times out before its worker does reaches no catch', async (t) => {
  const scene = setUpLateClaim();
  await scene.until(scene.queue.enqueue('', TIMES));
  t.deepEqual(await scene.until(startOrder(scene)), ['reserve', 'ship']);
  t.true(scene.requests.some((text) => text.includes('queue/job?')));
});

longTest('a timed-out run reaches no catch, also if its job is gone when the worker asks', async (t) => {
  const scene = setUpLateClaim(async (text, send) => {
    if (text.includes('queue/job?')) await scene.sleep(1000);
    return send();
  });
  await scene.until(scene.queue.enqueue('', TIMES));
  const log = await scene.until(startOrder(scene));
  await scene.until(scene.sleep(3000));
  t.deepEqual(log, ['reserve', 'ship']);
});

longTest('a job whose claim was answered at its last moment starts only after a renewal', async (t) => {
  const scene = setUpWired(async (text, send) => {
    const answer = await send();
    if (!text.includes('poll')) await scene.sleep(isClaim(text) ? 850 : 100);
    return answer;
  });
  await scene.until(scene.queue.enqueue(''));
  const aborted: boolean[] = [];
  const handler = (job: Job) => scene.sleep(200).then(() => aborted.push(job.signal.aborted));
  scene.kv.queue('jobs').work(handler, { ttlMs: 1000, onError: () => undefined });
  await scene.until(scene.sleep(3000));
  t.false(aborted.includes(true));
  t.like(await scene.until(scene.queue.stats()), { failed: 0 });
});

longTest('a last attempt that the cluster times out reaches its catch', async (t) => {
  const scene = setUpLateClaim();
  await scene.until(scene.queue.enqueue('', { ...TIMES, maxAttempts: 1 }));
  t.deepEqual(await scene.until(startOrder(scene)), ['reserve', 'undo']);
});

longTest('a job that is cancelled just before its timeout reaches its catch', async (t) => {
  const scene = setUpWired();
  const { id } = await scene.until(scene.queue.enqueue('', TIMES));
  const ended = startOrder(scene);
  await scene.until(scene.sleep(5600).then(() => scene.queue.cancel(id)));
  t.deepEqual(await scene.until(ended), ['reserve', 'undo']);
});

/** The result is held up until 6 s after the start, and renewals until `downMs`. */
async function runWithSlowResult(options: JobOptions, downMs: number) {
  const scene = setUpWired(async (text, send) => {
    const dueMs = text.includes('"complete"') ? 6000 : text.includes('"extend"') ? downMs : 0;
    await scene.sleep(Math.max(0, dueMs - scene.cluster.world.nowMs));
    return send();
  });
  await scene.until(scene.queue.enqueue('', options));
  scene.kv.queue('jobs').work(() => undefined, { ttlMs: 2000 });
  await scene.until(scene.sleep(7000));
  return scene.until(scene.queue.stats());
}

longTest('a result that was in time keeps its claim beyond runTimeoutMs', async (t) => {
  t.like(await runWithSlowResult({ runTimeoutMs: 500 }, 0), { completed: 1, failed: 0 });
});

longTest('a result keeps its claim, also after a renewal has come too late for the worker', async (t) => {
  t.like(await runWithSlowResult({}, 1900), { completed: 1, failed: 0 });
});
