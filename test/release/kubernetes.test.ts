/**
 * The control plane of Kubernetes on three nodes, with client certificates. The tests are the steps
 * of one story, and each builds on those before it.
 */

import test from 'ava';
import { shared } from '../support/shared-fixture.js';
import { rest, waitFor } from '../support/wait-for.js';
import { STEP_MS_MAX } from '../real/daemon.js';
import { ApiError, namesOf } from './kubernetes/api.js';
import { ControlPlane } from './kubernetes/control-plane.js';
import { findUnexpectedErrors } from './kubernetes/log.js';
import {
  CONFIG_MAPS,
  EVENTS,
  PODS,
  SECRETS,
  createEvents,
  createNodes,
  createSecrets,
  deploy,
  eventName,
  repeat,
  secretValue,
} from './kubernetes/workload.js';
import { createTlsFiles, productUnderTest, scaled, startStore } from '../real/store.js';

const POD_COUNT = scaled(2000);
const SECRET_COUNT = scaled(100);
const EVENT_COUNT = scaled(150_000);
const CONSISTENT_LISTS = scaled(900);
/** Before the leader is killed, and again after it. */
const WRITES = scaled(500);

const kubernetes = shared(async (t) => {
  const tls = await createTlsFiles(t);
  const store = await startStore(t, productUnderTest, tls);
  const plane = await ControlPlane.start(t, store, tls);
  return { store, plane, api: plane.api };
});

const secondsSince = (startMs: number): string => ((performance.now() - startMs) / 1000).toFixed(1);

test.serial(`Kubernetes creates and places ${POD_COUNT} pods`, async (t) => {
  const { store, plane, api } = await kubernetes();
  await createNodes(api, POD_COUNT);
  const [startMs, cpuBefore] = [performance.now(), store.cpuSeconds()];
  await deploy(plane, 'web', POD_COUNT);
  const cpu = (store.cpuSeconds() - cpuBefore).toFixed(1);
  t.log(`${secondsSince(startMs)} s; the nodes of ${productUnderTest.name} took ${cpu} s of CPU time`);
  t.is(await api.count(PODS), POD_COUNT);
});

test.serial(`Kubernetes stores ${SECRET_COUNT} Secrets of 1 MB and ${EVENT_COUNT} events`, async (t) => {
  const { store, api } = await kubernetes();
  await createSecrets(api, SECRET_COUNT);
  await createEvents(api, store, EVENT_COUNT);
  t.is(await api.count(SECRETS), SECRET_COUNT);
  t.is(await api.count(EVENTS), EVENT_COUNT);
});

test.serial('the pages of a list show one revision, whatever is written meanwhile', async (t) => {
  const { api } = await kubernetes();
  const limit = scaled(2000);
  const first = await api.list(EVENTS, { limit });
  const last = eventName(EVENT_COUNT - 1);
  await api.text(`${EVENTS}/${last}`, { method: 'DELETE' });
  const pages = [first];
  for (let token = first.metadata.continue; token !== undefined; token = pages.at(-1)!.metadata.continue)
    pages.push(await api.list(EVENTS, { limit, continue: token }));
  const names = pages.flatMap(({ items }) => namesOf(items));
  t.is(names.length, EVENT_COUNT);
  t.true(names.every((name, n) => name === eventName(n)));
  t.true(pages.every(({ metadata }) => metadata.resourceVersion === first.metadata.resourceVersion));
  t.is(await api.count(EVENTS), EVENT_COUNT - 1);
});

test.serial('the API server restarts with all those objects', async (t) => {
  const { store, plane, api } = await kubernetes();
  await plane.apiServer.stop();
  const startMs = performance.now();
  // From here on, the history is compacted all the time.
  await plane.startApiServer(store, { 'etcd-compaction-interval': '10s' });
  t.log(`ready after ${secondsSince(startMs)} s`);
  const pods = await plane.kubectl('get', 'pods', '--no-headers', `--chunk-size=${scaled(500)}`);
  t.is(new Set(pods.match(/^web-\S+/gm)).size, POD_COUNT);
  t.is((await api.list(SECRETS)).items.length, SECRET_COUNT);
  const n = SECRET_COUNT - 1;
  t.true((await api.get(`${SECRETS}/secret-${n}`)).data?.['value'] === secretValue(n));
  t.is(await api.count(EVENTS), EVENT_COUNT - 1);
});

test.serial('a streaming list sends every pod, and then the bookmark that ends it', async (t) => {
  const { api } = await kubernetes();
  // The watch of the pods must then report progress, although no pod has changed.
  await api.create(CONFIG_MAPS, { metadata: { name: 'newer-than-all-pods' } });
  const query = { sendInitialEvents: true, resourceVersionMatch: 'NotOlderThan', allowWatchBookmarks: true };
  const types: string[] = [];
  for await (const { type, object } of api.watch(PODS, query)) {
    types.push(type);
    if (type === 'ERROR' || object.metadata.annotations?.['k8s.io/initial-events-end'] === 'true') break;
  }
  t.deepEqual(types, [...Array<string>(POD_COUNT).fill('ADDED'), 'BOOKMARK']);
});

test.serial("a consistent list from the watch cache always contains the client's own write", async (t) => {
  const { api } = await kubernetes();
  const missing: string[] = [];
  await repeat(CONSISTENT_LISTS, 16, async (n) => {
    const name = `own-${n}`;
    await api.create(CONFIG_MAPS, { metadata: { name, labels: { name } } });
    const { items } = await api.list(CONFIG_MAPS, { labelSelector: `name=${name}` });
    if (items.length !== 1) missing.push(name);
  });
  t.deepEqual(missing, []);
  // The API server reads from the store instead, if it doesn't trust the progress of watches.
  const fromCache =
    /^apiserver_watch_cache_consistent_read_total\{fallback="false".*"configmaps",success="true"\} (\d+)/m;
  t.true(Number(fromCache.exec(await api.text('/metrics'))?.[1]) >= CONSISTENT_LISTS);
});

test.serial('after the compaction by the API server, an old page has expired', async (t) => {
  const { api } = await kubernetes();
  let token: string | undefined;
  const nextPage = () => api.list(EVENTS, { limit: 1, continue: token });
  // A compaction may also come between the first two pages.
  const readTwoPages = async () => {
    token = (await api.list(EVENTS, { limit: 1 })).metadata.continue;
    return nextPage();
  };
  t.deepEqual(namesOf((await waitFor('a second page', readTwoPages, STEP_MS_MAX)).items), [eventName(1)]);
  const readError = (): Promise<unknown> =>
    nextPage().then(
      () => undefined,
      (error: unknown) => error,
    );
  await api.patch(`${EVENTS}/${eventName(1)}`, { count: 2 });
  t.like(await waitFor('the page fails', readError, STEP_MS_MAX), { status: 410 });
});

test.serial('the API server has logged no error that it does not log on etcd', async (t) => {
  const { plane } = await kubernetes();
  t.deepEqual(findUnexpectedErrors(plane.apiServer.readLog()), []);
});

test.serial('Kubernetes loses no write and no event when the leader is killed under load', async (t) => {
  const { store, plane, api } = await kubernetes();
  const query = { labelSelector: 'load' };
  const { resourceVersion } = (await api.list(CONFIG_MAPS, query)).metadata;
  const watched: string[] = [];
  const watch = async (): Promise<void> => {
    for await (const { type, object } of api.watchFrom(CONFIG_MAPS, resourceVersion, query)) {
      watched.push(type === 'ADDED' ? object.metadata.name : JSON.stringify(object));
      if (watched.at(-1) === 'last') return;
    }
  };
  const create = (name: string) => api.create(CONFIG_MAPS, { metadata: { name, labels: { load: '' } } });
  const acknowledged: string[] = [];
  const write = async (n: number): Promise<void> => {
    if (n === WRITES) await store.cluster.kill(await store.cluster.leader());
    for (let attempt = 0; ; attempt += 1) {
      try {
        acknowledged.push((await create(`load-${n}-${attempt}`)).metadata.name);
        return;
      } catch (error) {
        if (!(error instanceof ApiError) || error.status < 500) throw error;
        await rest();
      }
    }
  };
  await Promise.all([watch(), repeat(2 * WRITES, 8, write).then(() => create('last'))]);

  const stored = namesOf((await api.list(CONFIG_MAPS, query)).items);
  t.deepEqual(
    acknowledged.filter((name) => !stored.includes(name)),
    [],
  );
  t.deepEqual(watched.toSorted(), stored.toSorted());
  await deploy(plane, 'after-the-kill', 10);
  t.true(plane.controllerManager.isRunning && plane.scheduler.isRunning);
  t.deepEqual(findUnexpectedErrors(plane.apiServer.readLog(), { hasKilledNode: true }), []);
});
