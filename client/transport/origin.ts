/** The addresses of nodes, as URLs. */

/** As in `htp:/host` or `http//host`, where `URL` would take the scheme for a host. */
export function hasBrokenScheme(address: string): boolean {
  return !address.includes('://') && /^[a-z][\w+-]*(?::[/\\]|\/\/)[/\\]*[^/\\]/i.test(address);
}

/**
 * The origin of an endpoint, with `scheme` as the default, and the path below which a proxy serves
 * the node. Undefined if it is invalid.
 */
export function originOf(address: string, scheme: 'http' | 'https'): string | undefined {
  if (hasBrokenScheme(address)) return undefined;
  const text = address.includes('://') ? address : `${scheme}://${address}`;
  // `URL` would mistake a bare port for an IPv4 address, and a mistyped scheme for a host.
  if (!URL.canParse(text) || /:\/\/(\d*|https?:?)(\/|$)/.test(text)) return undefined;
  const url = new URL(text);
  // Credentials with a slash would become the host and a path, as in `http://to/ken@host:8080`.
  const isBare = url.href === url.origin + url.pathname && !/@[^/]*:\d/.test(url.pathname);
  return /^https?:$/.test(url.protocol) && isBare ? url.href.replace(/\/+$/, '') : undefined;
}

export function schemeOf(endpoints: readonly string[]): 'http' | 'https' {
  return endpoints[0]?.startsWith('https:') === true ? 'https' : 'http';
}
