import test from 'ava';
import { FEATURES } from '../../api/features.js';
import { Namespace } from '../../client/namespace.js';
import { settingsOf } from '../../client/settings.js';
import { FIRST_FORMAT } from '../../kv/state-format.js';
import { startNamed, startProxy } from './proxy.js';

test('clients and the state machine agree on the format of a feature', (t) => {
  t.like(FIRST_FORMAT, Object.fromEntries(Object.entries(FEATURES).filter(([name]) => name in FIRST_FORMAT)));
});

test('a client reads the format of an old node from its status, and notices the upgrade', async (t) => {
  const { service, url } = await startNamed(t, 'own');
  const status = { ...service.status(), stateFormat: FEATURES.dates - 1 };
  service.status = () => status;
  const proxy = await startProxy(t, (await startProxy(t, url, { isLegacy: true })).url);
  const namespace = new Namespace(settingsOf({ endpoints: proxy.url, discovery: false }));
  t.teardown(() => namespace.close());
  t.deepEqual([await namespace.supports('lockQueues'), await namespace.supports('dates')], [true, false]);
  const { cluster } = namespace;
  proxy.pointTo(url);
  t.true(await namespace.supports('dates'));
  t.is(namespace.cluster, cluster);
});
