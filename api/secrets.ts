/** Keeps secrets out of messages and logs. Whoever quotes what a user has given calls this. */

export const HIDDEN = '********';

const PRIVATE_KEY = /(?<=-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----)[^]+/;
const QUERY_VALUE = /(?<=[?#][\w.-]{1,100}=)[^]+/;
/** A setting that has slipped into another one, as in `name: app token:abc`. */
const NAMED_SECRET = /(?<=(?:token|password|passphrase|pwd|secret)[:= ])[^]+/i;
/** What `openssl rand -hex 32` prints, unless it is a part of a path. */
const HEX_KEY = /(?<![\w/\\.-])[0-9a-f]{64}(?![\w/\\.-])/gi;
const SCHEME = /^[^@:]*:\/\//;

/**
 * Replaces what may be secret in one value: the credentials and the query of a URL, a key,
 * and what follows a word such as `token=`. It takes a whole value and not a sentence, since a
 * password may contain any character: `http://app:a/b c@host` becomes `http://********@host`.
 */
export function hideSecrets(value: string): string {
  return [PRIVATE_KEY, NAMED_SECRET, HEX_KEY].reduce(
    (text, pattern) => text.replace(pattern, HIDDEN),
    hideQuery(hideCredentials(value)),
  );
}

/** Enough for a URL that was accepted, such as `s3://bucket/prefix?AWS_SECRET_ACCESS_KEY=abc`. */
export function hideQuery(url: string): string {
  return url.replace(QUERY_VALUE, HIDDEN);
}

/** `alice@example.com` and `https://example.com/@alice` have none. */
function hideCredentials(value: string): string {
  const end = value.lastIndexOf('@');
  if (end < 0) return value;
  const scheme = SCHEME.exec(value)?.[0] ?? '';
  const [before, after] = [value.slice(scheme.length, end), value.slice(end)];
  const isUser = !before.includes('/') && (scheme !== '' || /:\d/.test(after));
  return isUser || before.includes(':') ? scheme + HIDDEN + after : value;
}

/**
 * For the message of a library or of the system, which may quote one of these values.
 *
 * @param values what the user has given
 */
export function hideSecretsIn(message: string, values: readonly (string | undefined)[]): string {
  return values.reduce<string>(
    (text, value = '') => (value === '' ? text : text.replaceAll(value, () => hideSecrets(value))),
    message,
  );
}

/** Whether a comma of this list lies within the credentials of a URL, and so separates nothing. */
export function hasCommaInCredentials(list: string): boolean {
  return list.includes('@') && /:\/\/[^/,]*,[^/]*@/.test(list);
}
