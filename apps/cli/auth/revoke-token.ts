/** `kv auth tokens revoke`. Whoever finds a leaked token has its text at hand, and not its id. */

import { createHash } from 'node:crypto';
import { tokenId } from '../../../api/operations/auth.js';
import type { Context } from '../context.js';
import { printLine } from '../output.js';

/** Longer than a mistyped id, and shorter than the tokens that nodes create. */
const TOKEN_LENGTH_MIN = 16;

/** A token as nodes create it: 32 bytes in base64url. `kv init` writes them in hex. */
const TOKEN = /^(?:[\w-]{43}|[\da-f]{64})$/;

/** The id of a token. An id stays as it is. */
export function toTokenId(idOrToken: string): string {
  if (idOrToken.length < TOKEN_LENGTH_MIN) return idOrToken;
  return tokenId(createHash('sha256').update(idOrToken.trim()).digest('hex'));
}

export async function revokeTokens(
  { client, format, signal }: Context,
  name: string,
  idsOrTokens: readonly string[],
): Promise<void> {
  // A token in place of the user must not be sent, since the node's refusal would repeat it.
  if (TOKEN.test(name.trim())) {
    const { users } = await client.auth.status({ signal });
    if (!users.some((user) => user.name === name))
      throw new Error('pass the user name first, then the token or its id');
  }
  for (const idOrToken of idsOrTokens) {
    // Only the id is sent, since the path of a request appears in errors and in proxy logs.
    const id = toTokenId(idOrToken);
    await client.auth.revokeToken(name, id, { signal });
    if (id !== idOrToken) await printLine(format, { id }, id, `revoked the token ${id}`);
  }
}

/**
 * One token in 64 begins with a dash. Commander would take it for an option, and print it in an
 * error, so this moves it behind `--`. The words of other commands stay as they are.
 */
export function escapeRevokedToken(words: string[]): string[] {
  const start = words.findIndex((word, at) => word === 'revoke' && words[at - 1] === 'tokens');
  if (start === -1 || words.includes('--')) return words;
  const isToken = (word: string, at: number): boolean =>
    at > start && word.startsWith('-') && TOKEN.test(word.trim()) && words[at - 1] !== '--token';
  if (!words.some(isToken)) return words;
  return [...words.filter((word, at) => !isToken(word, at)), '--', ...words.filter(isToken)];
}
