/** The objects that the tests put into Kubernetes. */

import { createHash, randomUUID } from 'node:crypto';
import { base64 } from '../../../scripts/bench/systems/etcd.js';
import type { Store } from '../../real/store.js';
import type { Api } from './api.js';
import type { ControlPlane } from './control-plane.js';

export const PODS = '/api/v1/namespaces/default/pods';
export const SECRETS = '/api/v1/namespaces/default/secrets';
export const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps';
export const DEPLOYMENTS = '/apis/apps/v1/namespaces/default/deployments';
/** In a namespace of their own, apart from those of the controllers. */
export const EVENTS = '/api/v1/namespaces/kube-public/events';

const PODS_PER_NODE = 110;
const SECRET_BYTES = 1_000_000;
/** As the API server stores events: it shares a lease of an hour among 1,000 of them. */
const EVENTS_PER_LEASE = 1000;
const EVENT_TTL_SECONDS = 3660;
const EVENTS_PER_TXN = 125;

/** Runs `work` for 0 to `count - 1`, with `concurrency` of them at a time. */
export async function repeat(
  count: number,
  concurrency: number,
  work: (n: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
}

export async function createNodes(api: Api, pods: number): Promise<void> {
  const capacity = { cpu: '64', memory: '256Gi', pods: String(PODS_PER_NODE) };
  await repeat(Math.ceil(pods / PODS_PER_NODE) + 1, 4, (n) =>
    api.create('/api/v1/nodes', {
      metadata: { name: `node-${n}` },
      status: { capacity, allocatable: capacity },
    }),
  );
}

/** Resolves when the controller manager has created its pods, and the scheduler has placed them. */
export async function deploy(plane: ControlPlane, name: string, replicas: number): Promise<void> {
  const labels = { app: name };
  // A node is tainted until its kubelet reports.
  const spec = { containers: [{ name, image: name }], tolerations: [{ operator: 'Exists' }] };
  const { metadata } = await plane.api.list(PODS, { limit: 1 });
  await plane.api.create(DEPLOYMENTS, {
    metadata: { name },
    spec: { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  });
  const placed = new Set<string>();
  const query = { labelSelector: `app=${name}`, fieldSelector: 'spec.nodeName!=' };
  for await (const { object } of plane.api.watchFrom(PODS, metadata.resourceVersion, query))
    if (placed.add(object.metadata.name).size === replicas) return;
  const logs = [plane.controllerManager, plane.scheduler].map((daemon) => daemon.readLog().slice(-2000));
  throw new Error(`only ${placed.size} of ${replicas} pods of ${name} were placed\n${logs.join('\n')}`);
}

/** In base64; it differs for each secret, and can't be compressed. */
export function secretValue(n: number): string {
  return createHash('shake128', { outputLength: SECRET_BYTES }).update(String(n)).digest('base64');
}

export function createSecrets(api: Api, count: number): Promise<void> {
  return repeat(count, 4, (n) =>
    api.create(SECRETS, { metadata: { name: `secret-${n}` }, data: { value: secretValue(n) } }),
  );
}

export const eventName = (n: number): string => `event-${String(n).padStart(7, '0')}`;

function createEvent(n: number): object {
  const namespace = 'kube-public';
  return {
    apiVersion: 'v1',
    kind: 'Event',
    metadata: { name: eventName(n), namespace, uid: randomUUID() },
    involvedObject: { kind: 'Pod', namespace, name: `pod-${n}` },
    reason: 'Pulled',
    message: 'The image of the container is already present on the machine',
    source: { component: 'kubelet', host: 'node-0' },
    type: 'Normal',
    count: 1,
  };
}

/**
 * The first lease's worth goes through the API server. It would need minutes of CPU time for all
 * of them, so the others go straight to the store, as JSON, which the API server reads too.
 */
export async function createEvents(api: Api, store: Store, count: number): Promise<void> {
  const leases = Math.ceil(count / EVENTS_PER_LEASE);
  await repeat(leases, 2, async (index) => {
    const first = index * EVENTS_PER_LEASE;
    const events = Array.from({ length: Math.min(EVENTS_PER_LEASE, count - first) }, (_, n) => first + n);
    if (index === 0) return repeat(events.length, 8, (n) => api.create(EVENTS, createEvent(n)));
    const { ID: lease } = await store.call<{ ID: string }>('/v3/lease/grant', { TTL: EVENT_TTL_SECONDS });
    const puts = events.map((n) => {
      const key = base64(`/registry/events/kube-public/${eventName(n)}`);
      return { request_put: { key, value: base64(JSON.stringify(createEvent(n))), lease } };
    });
    while (puts.length > 0) await store.call('/v3/kv/txn', { success: puts.splice(0, EVENTS_PER_TXN) });
  });
}
