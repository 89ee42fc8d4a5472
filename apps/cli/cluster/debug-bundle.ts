/** `kv debug bundle`: collects information for troubleshooting in one file. */

import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { hideKeyNames } from '../../../api/hide-key-names.js';
import type { EventsResponse } from '../../../api/observability.js';
import { hideSecrets, hideSecretsIn } from '../../../api/secrets.js';
import { messageOf } from '../../../configs/problem.js';
import { DEBUG_PATHS, PATHS } from '../../../api/paths.js';
import { splitList } from '../../../configs/sources/peers.js';
import type { Context } from '../context.js';
import { writeOutput } from '../files/output-file.js';
import { describeAnswer, getFrom, stringIn } from '../http.js';
import { warn, write } from '../output.js';
import { rankEndpoints, surveyEndpoints } from './endpoints.js';

/** What is collected from each node. */
const NODE_PARTS = {
  status: PATHS.clusterStatus,
  readyz: `${PATHS.readyz}?verbose`,
  events: `${PATHS.events}?limit=10000`,
  metrics: PATHS.metrics,
  settings: PATHS.settings,
};
const PROFILE_PARTS = { profile: DEBUG_PATHS.profile, settings: DEBUG_PATHS.settings };

/**
 * Collects the responses of all nodes. For a request that fails, its error is recorded instead.
 *
 * @param flags `profile`: the `pprofAddr` of each node to profile
 */
export async function debugBundle(
  context: Context,
  file: string,
  { profile = '' }: { readonly profile?: string },
): Promise<void> {
  const { client, signal } = context;
  const { members, clusterId } = await client.cluster.status({ signal });
  const endpoints = [...context.endpoints, ...splitList(profile)];
  /** @param addresses pairs of name and address */
  const collect = async (addresses: [string, string][], paths: Record<string, string>): Promise<object> => {
    const parts = addresses.map(async ([name, address]) => [
      name,
      await fetchParts({ ...context, clusterId, endpoints }, address, paths),
    ]);
    return Object.fromEntries(await Promise.all(parts)) as object;
  };
  const [best] = rankEndpoints(await surveyEndpoints(context));
  const bundle = {
    time: new Date().toISOString(),
    cluster: await fetchParts(context, best?.http ?? '', {
      vitals: PATHS.vitals,
      alarms: PATHS.alarms,
    }),
    nodes: await collect(
      members.map(({ id, http }) => [id, http]),
      NODE_PARTS,
    ),
    profiles: await collect(
      splitList(profile).map((address) => [hideSecrets(address), address]),
      PROFILE_PARTS,
    ),
  };
  const gzipped = await promisify(gzip)(JSON.stringify(bundle, null, 2));
  await writeOutput(file, (out) => write(out, gzipped));
  warn(`${file} contains keys and addresses, but no values or secrets`);
}

async function fetchParts(
  context: Context,
  endpoint: string,
  paths: Readonly<Record<string, string>>,
): Promise<object> {
  /** Names of parts, by the reason why they are missing. */
  const missing = new Map<string, string[]>();
  const recordMissing = (name: string, reason: string): void =>
    void missing.set(reason, [...(missing.get(reason) ?? []), name]);
  const entries = Object.entries(paths).map(async ([name, path]) => {
    try {
      const { status, text, body } = await getFrom(context, endpoint, path);
      // A node that is not ready says why with the status 503.
      if (status !== 200 && stringIn(body, 'reason') === undefined)
        recordMissing(name, describeAnswer({ status, body }));
      const { events } = (body ?? {}) as Partial<EventsResponse>;
      if (Array.isArray(events)) return [name, { ...(body as object), events: events.map(hideKeyNames) }];
      // Metrics and settings are not JSON.
      return [name, body ?? text];
    } catch (error) {
      context.signal.throwIfAborted();
      const reason = hideSecretsIn(messageOf(error), [endpoint]);
      recordMissing(name, reason);
      return [name, { missing: reason }];
    }
  });
  const parts = Object.fromEntries(await Promise.all(entries)) as object;
  for (const [reason, names] of missing)
    warn(`skipped ${names.join(', ')} from ${hideSecrets(endpoint)}: ${reason}`);
  return parts;
}
