/** Which headers a proxy forwards. */

/** Headers for a single connection (RFC 9110 §7.6.1). The sender frames the body by itself. */
const HOP_BY_HOP: ReadonlySet<string> = new Set([
  ...['connection', 'keep-alive', 'proxy-connection', 'proxy-authenticate', 'proxy-authorization'],
  ...['te', 'trailer', 'transfer-encoding', 'upgrade', 'expect', 'http2-settings'],
]);

type Headers = Record<string, string | string[] | undefined>;

/** Also leaves out the pseudo-headers of HTTP/2. The names must be in lower case. */
export function endToEnd(headers: Readonly<Headers>): Headers {
  const connection = String(headers['connection'] ?? '').toLowerCase();
  const listed = connection.includes(',') ? connection.split(/\s*,\s*/) : [connection];
  const kept: Headers = {};
  for (const name of Object.keys(headers))
    if (!HOP_BY_HOP.has(name) && !listed.includes(name) && !name.startsWith(':')) kept[name] = headers[name];
  return kept;
}
