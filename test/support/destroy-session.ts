import type { Http2Session } from 'node:http2';
import { setImmediate as nextTurn } from 'node:timers/promises';

/**
 * A test resumes while nghttp2 still delivers the frame that it has waited for. Node.js 20 corrupts
 * its heap if the session is destroyed at that moment.
 */
export async function destroySession(session: Http2Session): Promise<void> {
  await nextTurn();
  session.destroy();
}
