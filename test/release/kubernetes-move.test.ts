/**
 * The move of docs/operations/kubernetes.md. With `REAL_STORE=etcd`, the store stays where it is.
 */

import test from 'ava';
import { toFlags } from '../real/daemon.js';
import { etcd } from '../real/etcd-products.js';
import { startFollowing } from './follow.js';
import { namesOf } from './kubernetes/api.js';
import { ControlPlane } from './kubernetes/control-plane.js';
import { findUnexpectedErrors } from './kubernetes/log.js';
import {
  EVENTS,
  PODS,
  SECRETS,
  createEvents,
  createNodes,
  createSecrets,
  deploy,
  secretValue,
} from './kubernetes/workload.js';
import { createTlsFiles, productUnderTest, scaled, startStore } from '../real/store.js';

/** Of each of three deployments. */
const POD_COUNT = scaled(50);
const SECRET_COUNT = scaled(10);
const EVENT_COUNT = scaled(10_000);

test('a running Kubernetes moves from etcd, and its controllers go on without a restart', async (t) => {
  const tls = await createTlsFiles(t);
  const old = await startStore(t, etcd, tls);
  const isMoving = productUnderTest !== etcd;
  const store = isMoving ? await startStore(t, productUnderTest, tls) : old;
  const plane = await ControlPlane.start(t, old, tls);
  const { api } = plane;
  await createNodes(api, 3 * POD_COUNT);
  await createSecrets(api, SECRET_COUNT);
  await createEvents(api, old, EVENT_COUNT);
  await deploy(plane, 'before', POD_COUNT);

  const flags = {
    'from-etcd': old.urls[0]!,
    'etcd-ca': tls.ca,
    'etcd-cert': tls.clientCert,
    'etcd-key': tls.clientKey,
  };
  const following = isMoving
    ? await startFollowing(t, [...store.kv, 'import', ...toFlags(flags)])
    : undefined;
  await deploy(plane, 'during', POD_COUNT);
  const pods = await api.list(PODS);
  await plane.apiServer.stop();
  const stoppedMs = performance.now();
  following?.pressEnter();
  await following?.waitUntilSafe();
  t.log(`safe to switch ${Math.round(performance.now() - stoppedMs)} ms after the API server had stopped`);
  const logged = plane.apiServer.readLog().length;
  if (isMoving) await old.cluster.stop();
  await plane.startApiServer(store);

  const moved = await api.list(PODS);
  t.deepEqual(namesOf(moved.items), namesOf(pods.items));
  t.true(BigInt(moved.metadata.resourceVersion) > BigInt(pods.metadata.resourceVersion));
  t.true((await api.get(`${SECRETS}/secret-0`)).data?.['value'] === secretValue(0));
  t.is(await api.count(EVENTS), EVENT_COUNT);
  await deploy(plane, 'after', POD_COUNT);
  t.is(await api.count(PODS), 3 * POD_COUNT);
  t.true(plane.controllerManager.isRunning && plane.scheduler.isRunning);
  t.deepEqual(findUnexpectedErrors(plane.apiServer.readLog().slice(logged)), []);
});
