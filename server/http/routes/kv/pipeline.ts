/** `POST /pipeline`: independent operations in one round trip, each with its own result. */

import { batchBodyBytesMax } from '../../../../api/limits.js';
import { PATHS } from '../../../../api/paths.js';
import { PackedWriter, RESULT_KINDS } from '../../../../api/pipeline-codec.js';
import { HEADERS, type PipelineOpResponse } from '../../../../api/types.js';
import { type PipelineOp, type PipelineOutcome, ServiceError } from '../../../service/service.js';
import { answerBody, answerValues, keyNotFound, mismatch, wireEntry, writeBody } from '../../answer.js';
import { isOctetStream, readBody } from '../../body.js';
import type { Exchange } from '../../context.js';
import { badField, answerTo, faultWithin } from '../../errors.js';
import { params, pipelineBody } from '../../schema/requests.js';
import { ifLongInTurn, isLong } from '../../turns.js';
import { refuseConditions } from './conditions.js';
import { type UncheckedOp, jsonOps, packedOps, writeOutcome } from './pipeline-ops.js';
import { isRedirected } from '../request.js';
import { WRITE, route } from '../route.js';

/** See `api/pipeline-codec.ts`. */
const PACKED = [
  'As application/octet-stream it takes and answers the same in bytes. Integers are big-endian, text is UTF-8.',
  'The body begins with the session of its writes: client id (8 bytes), lowest pending number (8).',
  'Each operation: kind (1), number above the lowest pending one (2), length of the key (2), length of the value (4), key, value.',
  'Kinds: 1 get, 2 set, 3 delete; 0 for everything else: its value is the operation in JSON without its key, and has a session of its own.',
  'Each result: kind (1), revision (8), length (4), bytes.',
  'Kinds: 1 set, 2 deleted, 3 there was nothing to delete, 4 the value is this, 5 there is no such key; 0: the bytes are what JSON has in results.',
].join(' ');

export const pipelineRoute = route(
  'post',
  PATHS.pipeline,
  'Independent operations in one round trip, in order per key',
  {
    details: PACKED,
    query: params.pipeline,
    body: pipelineBody,
    raw: 'both',
    answers: { 200: 'PipelineAnswer', 307: 'RedirectAnswer' },
    errors: WRITE,
    async answer(ctx: Exchange, { consistency, redirect }, options) {
      const { state, req } = ctx;
      const { service, valueBytesMax, bodies } = options;
      // This node answers stale reads itself. Whether there are other operations is known only
      // after reading the body.
      const mayBeOwn = consistency === 'stale';
      if (!mayBeOwn && isRedirected(ctx, options, redirect)) return;
      refuseConditions(req.headers);
      if (req.headers[HEADERS.session.toLowerCase()] !== undefined)
        throw badField(HEADERS.session, 'has no meaning here; each operation has a session of its own');
      const isPacked = isOctetStream(req);
      const body = await readBody(req, batchBodyBytesMax(valueBytesMax), bodies);
      const parse = isPacked ? packedOps : jsonOps;
      const ops = await ifLongInTurn(body.length, () => parse(body, valueBytesMax));
      const checked = await ifLongInTurn(body.length, () => checkAll(ops));
      const good = checked.filter((op): op is PipelineOp => !(op instanceof ServiceError));
      if (mayBeOwn && good.some(({ op }) => op !== 'get') && isRedirected(ctx, options, redirect)) return;
      const { outcomes, revision } =
        good.length === 0
          ? { outcomes: [], revision: undefined }
          : await state.service.pipeline(good, consistency);
      state.revision = revision;
      const left = outcomes.values();
      const results = checked.map((op): Result => {
        if (op instanceof ServiceError) return { key: '', outcome: { op: 'failed', error: op } };
        return { key: op.key, outcome: left.next().value as PipelineOutcome };
      });
      const failed = (error: ServiceError): PipelineOpResponse => {
        const { problem } = answerTo(error, state.requestId, service.leader());
        return { status: problem.status, error: problem };
      };
      if (isPacked) {
        const writer = new PackedWriter();
        for (const result of results)
          if (!writeOutcome(writer, result.outcome))
            writer.result(RESULT_KINDS.json, 0, JSON.stringify(responseOf(result, failed)));
        answerBody(ctx, 200, writer.end(), 'application/octet-stream');
        return;
      }
      const bytes = outcomes.reduce(
        (sum, outcome) => sum + (outcome.op === 'get' ? (outcome.entry?.value.length ?? 0) : 0),
        0,
      );
      const responses = (function* () {
        for (const result of results) yield responseOf(result, failed);
      })();
      await answerValues(ctx, bytes, () => ({ results: isLong(bytes) ? responses : [...responses] }));
    },
  },
);

/**
 * An invalid operation fails alone, with later ones on the same key, which would otherwise run out
 * of order.
 */
function checkAll(ops: readonly UncheckedOp[]): (PipelineOp | ServiceError)[] {
  const faulty = new Map<unknown, ServiceError>();
  return ops.map(({ key, check }, at) => {
    const before = typeof key === 'string' ? faulty.get(key) : undefined;
    if (before !== undefined)
      return new ServiceError(
        before.code,
        `an earlier operation on this key was refused: ${before.message}`,
        { field: `ops.${at}.key` },
      );
    try {
      return check();
    } catch (error) {
      const fault = faultWithin(`ops.${at}`, error);
      faulty.set(key, fault);
      return fault;
    }
  });
}

interface Result {
  readonly key: string;
  readonly outcome: PipelineOutcome;
}

/** What the operation would have been answered as a request of its own. */
function responseOf(
  { key, outcome }: Result,
  failed: (error: ServiceError) => PipelineOpResponse,
): PipelineOpResponse {
  switch (outcome.op) {
    case 'failed':
      return failed(outcome.error);
    case 'get':
      if (outcome.entry === undefined) return failed(keyNotFound());
      return { status: 200, result: wireEntry(outcome.entry) };
    default: {
      const { result } = outcome;
      if (result.status === 'revision-mismatch') return failed(mismatch(result.currentRevision));
      return { status: 200, result: writeBody(key, result) };
    }
  }
}
