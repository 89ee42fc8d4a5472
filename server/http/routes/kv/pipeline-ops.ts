/** Converts operations and results of a pipeline, in JSON and binary (`api/pipeline-codec.ts`). */

import { PIPELINE_OPS_MAX, SESSION_WINDOW } from '../../../../api/limits.js';
import {
  OP_KINDS,
  type BinaryOp,
  type BinaryRequest,
  type BinaryWriter,
  RESULT_KINDS,
  readRequest,
} from '../../../../api/pipeline-codec.js';
import { countParts } from '../../../../api/json/scan.js';
import type { PipelineOutput } from '../../../../api/types.js';
import { isPlainObject } from '../../../../configs/tree.js';
import type { WriteResult } from '../../../../state-machine/kv/commands/command.js';
import type { SessionTag } from '../../../../state-machine/kv/layout/session-rows.js';
import type { OrderKeys } from '../../../../api/failed-keys.js';
import type { ServiceError } from '../../../../api/service-error.js';
import type { PipelineOp, PipelineOutcome } from '../../../service/service.js';
import { keyNotFound, wireEntry } from '../../answer.js';
import { JSON_PARTS_MAX, type JsonObject, parseJsonObject } from '../../body.js';
import { badField } from '../../errors.js';
import { pipelineList, pipelineSchemas } from '../../schema/requests.js';
import { validate } from '../../schema/validate.js';
import { validateKey, validateLength, parseTag } from '../request.js';
import { type CheckedList, checkList } from './pipeline-lists.js';
import type { ParseOptions } from './txn.js';
import { isUpdateName, type ParsedUpdate, parseUpdate, toParsedWrite, UPDATE_BODIES } from './updates.js';

const { readOp, body: pipelineBody } = pipelineSchemas(UPDATE_BODIES);
export { pipelineBody };

export interface CheckedOp {
  readonly op: PipelineOp;
  /** Absent for a read. */
  readonly update?: ParsedUpdate;
}

export interface UncheckedOp {
  /** Throws a `ServiceError`. */
  readonly check: () => CheckedOp | CheckedList;
  /** After `check` has thrown: the keys that it seems to name. */
  readonly keys: () => OrderKeys;
}

/** The operations of a body in JSON. */
export function jsonOps(body: Buffer, options: ParseOptions): UncheckedOp[] {
  const { ops } = validate(pipelineList, parseJsonObject(body));
  return ops.map((op) => ({ check: () => checkJsonOp(op, options), keys: () => findKeys(op) }));
}

function checkJsonOp(raw: unknown, options: ParseOptions): CheckedOp | CheckedList {
  const { op: name, session, ...fields } = isPlainObject(raw) ? raw : {};
  if (name === 'list') return checkList(raw);
  if (!isUpdateName(name)) return { op: validate(readOp, raw) };
  const update = parseUpdate(name, fields, options);
  if (session === undefined || session === null) return { op: update.command, update };
  return { op: { session: parseTag(session, 'session'), ...update.command }, update };
}

/** The keys of an invalid operation, and those in its lists. */
function findKeys(raw: unknown): OrderKeys {
  if (!isPlainObject(raw)) return [];
  const parts = [raw, ...Object.values(raw).flat()].filter(isPlainObject);
  const isRange = (part: JsonObject) =>
    !('key' in part) && ['prefix', 'start', 'end'].some((name) => name in part);
  return parts.some(isRange) ? 'all' : parts.map(({ key }) => key).filter((key) => typeof key === 'string');
}

/** The operations of a body in the binary form. */
export function binaryOps(body: Buffer, options: ParseOptions): UncheckedOp[] {
  const request = readRequest(body);
  if (request === undefined) throw badField('body', 'is not a valid binary pipeline');
  const { clientId, lowestPending, ops } = request;
  if (ops.length > PIPELINE_OPS_MAX)
    throw badField('body', `must not contain more than ${PIPELINE_OPS_MAX} operations`);
  if (!Number.isSafeInteger(clientId) || !Number.isSafeInteger(lowestPending + SESSION_WINDOW))
    throw badField('body', 'begins with an invalid session');
  checkJsonParts(ops, body.length);
  return ops.map((op) => {
    const { kind, key, value } = op;
    let fields: JsonObject | undefined;
    const check = (): CheckedOp | CheckedList => {
      if (key === undefined) throw badField('key', 'is not UTF-8');
      if (kind !== OP_KINDS.json) return checkBinaryOp(request, op, validateKey(key), options);
      fields = parseJsonObject(value);
      if ('key' in fields) throw badField('key', 'appears more than once');
      return checkJsonOp(key === '' ? fields : { key, ...fields }, options);
    };
    return { check, keys: () => findKeys(key === '' ? fields : { key }) };
  });
}

/** All operations together have the limit of a body in JSON. */
function checkJsonParts(ops: readonly BinaryOp[], bodyBytes: number): void {
  let left = JSON_PARTS_MAX;
  if (bodyBytes <= left) return;
  for (const { kind, value } of ops) {
    if (kind === OP_KINDS.json) left -= countParts(value.toString('latin1'), left);
    if (left < 0) throw badField('body', `must not contain more than ${JSON_PARTS_MAX} JSON values`);
  }
}

function checkBinaryOp(
  request: BinaryRequest,
  op: BinaryOp,
  key: string,
  { valueBytesMax }: ParseOptions,
): CheckedOp {
  if (op.kind === OP_KINDS.get) return { op: { op: 'get', key } };
  if (op.kind !== OP_KINDS.set && op.kind !== OP_KINDS.delete)
    throw badField('op', `has an unknown kind: ${op.kind}`);
  const session = tagOf(request, op);
  const update = toParsedWrite(
    op.kind === OP_KINDS.set
      ? { op: 'set', key, value: validateLength(op.value, 'value', valueBytesMax), session }
      : { op: 'delete', key, session },
  );
  return { op: update.command, update };
}

function tagOf({ clientId, lowestPending }: BinaryRequest, { number }: BinaryOp): SessionTag {
  if (number < SESSION_WINDOW) return { clientId, seq: lowestPending + number, lowestPending };
  throw badField(
    'session',
    `has a sequence number that is ${SESSION_WINDOW} or more above the lowest pending one`,
  );
}

const WRITE_RESULT_KINDS = {
  set: RESULT_KINDS.set,
  deleted: RESULT_KINDS.deleted,
  'not-found': RESULT_KINDS.absent,
} as const;

/** Writes the result of an operation; returns false if only JSON can express it. */
export function writeOutcome(writer: BinaryWriter, outcome: PipelineOutcome): boolean {
  if (outcome.op === 'failed') return false;
  if (outcome.op === 'get') {
    const { entry } = outcome;
    if (entry?.ttlMs !== undefined) return false;
    if (entry === undefined) writer.result(RESULT_KINDS.missing, 0, '');
    else writer.result(RESULT_KINDS.found, entry.revision, entry.value);
    return true;
  }
  if (outcome.op !== 'set' && outcome.op !== 'delete') return false;
  const result = outcome.result as WriteResult;
  if (result.status === 'revision-mismatch') return false;
  writer.result(WRITE_RESULT_KINDS[result.status], result.revision, '');
  return true;
}

/** What the operation would have answered as a separate request. */
export function answerOf(
  outcome: PipelineOutcome,
  checked: CheckedOp | undefined,
): PipelineOutput | ServiceError {
  if (outcome.op === 'failed') return outcome.error;
  const { op, update } = checked ?? {};
  const key = op?.op === 'get' ? op.key : undefined;
  if (outcome.op === 'get') return outcome.entry === undefined ? keyNotFound(key) : wireEntry(outcome.entry);
  if (update === undefined) throw new Error("a read returned a write's outcome");
  return update.render(outcome.result);
}
