import { request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { json } from 'node:stream/consumers';
import { z } from 'zod';
import { parseAddress } from '../../configs/address.js';
import { PATHS } from '../../api/paths.js';
import { bearer } from '../common/bearer.js';
import type { Credentials } from '../common/credentials.js';
import { resolveHost } from './connection/resolve-host.js';

/**
 * The status of the node at an HTTP address (`host:port`) or, at another path, of its cluster;
 * unchecked. Rejects without an answer in time, or with the HTTP status of a refusal as the cause.
 */
export async function askStatus(
  address: string,
  { tls, peerSecret }: Credentials,
  timeoutMs: number,
  path: string = PATHS.status,
): Promise<unknown> {
  const { host, port } = parseAddress(address);
  const options = {
    host,
    port,
    ...(await resolveHost(host)),
    path,
    agent: false,
    headers: bearer(peerSecret),
    signal: AbortSignal.timeout(timeoutMs),
  };
  return new Promise((resolve, reject) => {
    const request = tls === undefined ? httpRequest(options) : httpsRequest({ ...options, ...tls });
    request.on('response', (response) => {
      if (response.statusCode === 200) json(response).then(resolve, reject);
      else {
        response.resume();
        reject(new Error(`${address} answered ${response.statusCode ?? 0}`, { cause: response.statusCode }));
      }
    });
    request.on('error', reject);
    request.end();
  });
}

const clusterStatusSchema = z.object({
  clusterId: z.string().nullable(),
  members: z.array(z.object({ id: z.string(), rpc: z.string() })),
});

/** The cluster of the node at an HTTP address. Rejects as `askStatus` does. */
export async function askClusterStatus(address: string, credentials: Credentials, timeoutMs: number) {
  return clusterStatusSchema.parse(await askStatus(address, credentials, timeoutMs, PATHS.clusterStatus));
}
