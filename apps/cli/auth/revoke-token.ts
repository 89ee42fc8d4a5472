/** `kv auth tokens revoke`. Whoever finds a leaked token has its text at hand, and not its id. */

import { createHash } from 'node:crypto';
import { tokenId } from '../../../api/operations/auth.js';
import type { Context } from '../context.js';
import { printLine } from '../output.js';

/** Longer than a mistyped id, and shorter than the tokens that nodes create. */
const TOKEN_LENGTH_MIN = 16;

export async function revokeToken(
  { client, format, signal }: Context,
  name: string,
  idOrToken: string,
): Promise<void> {
  if (idOrToken.length < TOKEN_LENGTH_MIN) return client.auth.revokeToken(name, idOrToken, { signal });
  // Only the id is sent, since the path of a request appears in errors and in the logs of proxies.
  const id = tokenId(createHash('sha256').update(idOrToken.trim()).digest('hex'));
  await client.auth.revokeToken(name, id, { signal });
  await printLine(format, { id }, id, `revoked the token ${id}`);
}
