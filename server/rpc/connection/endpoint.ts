/** `POST /rpc`: takes the body of a request, and returns that of the answer. */

import { isUtf8 } from 'node:buffer';
import { isPlainObject } from '../../../configs/tree.js';
import { hasMoreParts, nestsDeeper, numericIds } from '../../../api/json/scan.js';
import { errorAnswer, type RpcServer } from './rpc-server.js';
import { invalidRequest, parseError } from './errors.js';

/** Levels of nesting in a body; no method needs as many. */
const NESTING_MAX = 32;

/**
 * Commas and opening brackets in a body: parsing a few million values would block the node for
 * seconds.
 */
const PARTS_MAX = 32 * 1024;

/** The size of a body. */
const BODY_BYTES_MAX = 16 * 1024 * 1024;

/** Calls per batch. */
const BATCH_MAX = 100;

/**
 * Answers one body; undefined if it contained only notifications (HTTP answers 204). Never rejects.
 */
export type Endpoint = (body: Buffer) => Promise<string | undefined>;

/** Uses a server that may also serve persistent connections. */
export function endpointOf(server: RpcServer): Endpoint {
  return async (body) => {
    try {
      const text = textOf(body);
      const payload = parse(text);
      const ids = numericIds(text);
      const answerTo = async (request: unknown, position: number): Promise<string | undefined> =>
        withId(await server(request, {}), request, ids.get(position));
      if (!Array.isArray(payload)) return await answerTo(payload, 0);
      if (payload.length === 0) throw invalidRequest('a batch must not be empty');
      if (payload.length > BATCH_MAX)
        throw invalidRequest(
          `a batch can contain at most ${BATCH_MAX} calls, but this one has ${payload.length}`,
        );
      const answers = (await Promise.all(payload.map(answerTo))).filter((answer) => answer !== undefined);
      return answers.length === 0 ? undefined : `[${answers.join(',')}]`;
    } catch (error) {
      return errorAnswer(null, error);
    }
  };
}

function textOf(body: Buffer): string {
  if (body.length > BODY_BYTES_MAX) throw invalidRequest(`the body must not exceed ${BODY_BYTES_MAX} bytes`);
  if (!isUtf8(body)) throw parseError('the body is not UTF-8');
  const text = body.toString('utf8');
  if (hasMoreParts(text, PARTS_MAX))
    throw invalidRequest(`the body must not contain more than ${PARTS_MAX} values`);
  return text;
}

function parse(text: string): unknown {
  let payload: unknown;
  try {
    payload = JSON.parse(text);
  } catch (error) {
    throw parseError(error instanceof Error ? error.message : 'not JSON');
  }
  if (nestsDeeper(text, NESTING_MAX)) throw invalidRequest(`nested deeper than ${NESTING_MAX} levels`);
  return payload;
}

/**
 * Answers must have the id of the request exactly as it was written (section 5), but `JSON.parse`
 * rounds long numbers.
 */
function withId(
  answer: string | undefined,
  request: unknown,
  written: string | undefined,
): string | undefined {
  if (written === undefined || !isPlainObject(request) || typeof request['id'] !== 'number') return answer;
  return answer?.replace(/"id":[^,]+/, `"id":${written}`);
}
