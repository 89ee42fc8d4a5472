/** Which headers a proxy forwards. */

/** Headers for a single connection (RFC 9110 §7.6.1). The sender frames the body by itself. */
const HOP_BY_HOP: ReadonlySet<string> = new Set([
  ...['connection', 'keep-alive', 'proxy-connection', 'proxy-authenticate', 'proxy-authorization'],
  ...['te', 'trailer', 'transfer-encoding', 'upgrade', 'expect', 'http2-settings'],
]);

type Headers = Record<string, string | string[] | undefined>;

/** Also leaves out the pseudo-headers of HTTP/2. The names must be in lower case. */
export function endToEnd(headers: Readonly<Headers>): Headers {
  const listed = String(headers['connection'] ?? '')
    .toLowerCase()
    .split(/\s*,\s*/);
  return Object.fromEntries(
    Object.entries(headers).filter(
      ([name]) => !HOP_BY_HOP.has(name) && !listed.includes(name) && !name.startsWith(':'),
    ),
  );
}
