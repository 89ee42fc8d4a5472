/** The requests of a streaming call as JSON: objects that follow each other in one body. */

const [QUOTE, BACKSLASH, OPEN, CLOSE] = Buffer.from('"\\{}');

/**
 * Cuts the body after each object, without judging the parts: the parser does that. An empty body
 * is one empty part.
 */
export function* splitJsonObjects(body: Buffer): Generator<Buffer, void> {
  let start = 0;
  let depth = 0;
  let isInString = false;
  for (let at = 0; at < body.length; at += 1) {
    const byte = body[at];
    if (byte === QUOTE) isInString = !isInString;
    else if (isInString) at += byte === BACKSLASH ? 1 : 0;
    else if (byte === OPEN) depth += 1;
    else if (byte === CLOSE && --depth <= 0) {
      yield body.subarray(start, at + 1);
      [start, depth] = [at + 1, 0];
    }
  }
  const rest = body.subarray(start);
  if (start === 0 || rest.toString('latin1').trim() !== '') yield rest;
}
