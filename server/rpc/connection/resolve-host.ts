/**
 * Resolves the name of another node before the time limit of a call begins. Those limits are short,
 * to notice a dead node soon, and a busy name server would use them up.
 */

import dns, { type LookupAddress } from 'node:dns';
import { isIP, type LookupFunction } from 'node:net';

/** The resolver of the system repeats a lost query after five seconds, and may lose two. */
const LOOKUP_MS_MAX = 12_000;

/** A lookup can't be cancelled, and only two run at once. So callers share one that is pending. */
const pending = new Map<string, Promise<LookupAddress[]>>();

/** Options for a request to the host. It keeps the name, which the certificate must match. */
export interface ResolvedHost {
  readonly lookup?: LookupFunction;
}

export function findAddresses(host = 'localhost'): Promise<LookupAddress[]> {
  if (isIP(host) !== 0) return Promise.resolve([{ address: host, family: isIP(host) }]);
  const lookup = pending.get(host) ?? lookUp(host);
  pending.set(host, lookup);
  return lookup;
}

export async function resolveHost(host = 'localhost'): Promise<ResolvedHost> {
  if (isIP(host) !== 0) return {};
  const addresses = await findAddresses(host);
  const [first] = addresses;
  if (first === undefined) throw new Error(`DNS returned no address for ${host}`);
  return {
    // A socket has no listener for its errors before the next tick.
    lookup: (_host, { all }, done) =>
      void setImmediate(() =>
        all === true ? done(null, addresses) : done(null, first.address, first.family),
      ),
  };
}

function lookUp(host: string): Promise<LookupAddress[]> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void =>
      reject(new Error(`the DNS lookup of ${host} timed out after ${LOOKUP_MS_MAX / 1000} s`));
    const timer = setTimeout(giveUp, LOOKUP_MS_MAX).unref();
    // The hints of `net.connect`.
    const hints = process.platform === 'win32' ? 0 : dns.ADDRCONFIG;
    dns.lookup(host, { all: true, hints }, (error, addresses) => {
      clearTimeout(timer);
      pending.delete(host);
      if (error === null) resolve(addresses);
      else reject(error);
    });
  });
}
