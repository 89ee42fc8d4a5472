/** Converts the fields of requests on jobs to the commands of `state-machine/queues/`. */

import type { z } from 'zod';
import {
  JOB_DEFAULTS,
  JOB_ERROR_LENGTH_MAX,
  JOB_PRIORITY_MAX,
  JOB_RESULT_BYTES_MAX,
  JOB_STACK_LENGTH_MAX,
} from '../../../../api/queues.js';
import { parseTraceparent } from '../../../../api/types/trace-context.js';
import type { JobAction } from '../../../../state-machine/queues/command.js';
import { ServiceError } from '../../../../api/service-error.js';
import { badField } from '../../errors.js';
import type { enqueueBody, settleBody } from '../../schema/queue-requests.js';
import { validateLength, withValue } from '../request.js';

/** The default of `backoffMaxMs` must not shorten the `backoffMs` that was asked for. */
export function withBackoffMax<Fields extends { backoffMs: number; backoffMaxMs?: number }>(fields: Fields) {
  const { backoffMs, backoffMaxMs = Math.max(backoffMs, JOB_DEFAULTS.backoffMaxMs) } = fields;
  return Object.assign(fields, { backoffMaxMs });
}

type JobFields = z.output<typeof enqueueBody>['jobs'][number];

export function toJobInput<Fields extends JobFields>(fields: Fields, valueBytesMax: number) {
  const { id, replace, traceparent } = fields;
  if (replace === true && id === undefined)
    throw badField('replace', 'requires the id of the job to replace');
  if (fields.dedupe !== undefined && id !== undefined)
    throw badField('dedupe', "can't be combined with id; use only one of them");
  if (
    fields.lifo === true &&
    (fields.delayMs > 0 || (fields.runAt ?? fields.group ?? fields.dedupe) !== undefined)
  )
    throw badField('lifo', "can't be combined with a group, dedupe or a delay; use only one of them");
  if (traceparent !== undefined && parseTraceparent(traceparent) === undefined) delete fields.traceparent;
  const rank = -JOB_PRIORITY_MAX - (fields.priority ?? 0);
  if (rank > 0) Object.assign(fields, { priority: -JOB_PRIORITY_MAX, rank });
  return withValue(withBackoffMax(fields), valueBytesMax);
}

export function toJobAction(
  settlement: z.output<typeof settleBody>['jobs'][number],
  valueBytesMax: number,
): JobAction {
  if (settlement.action === 'complete') return withResult(settlement, valueBytesMax);
  if (settlement.action !== 'fail') return settlement;
  const { final, error, stack, ...rest } = settlement;
  return {
    ...rest,
    ...(error !== undefined && { error: shorten(error, JOB_ERROR_LENGTH_MAX) }),
    ...(stack !== undefined && { stack: shorten(stack, JOB_STACK_LENGTH_MAX) }),
    ...(final === true && { isFinal: true }),
  };
}

/** Cuts out the middle, since JavaScript names the cause of an error first, and Python last. */
function shorten(text: string, lengthMax: number): string {
  const half = Math.floor(lengthMax / 2);
  return (text.length <= lengthMax ? text : `${text.slice(0, half - 1)}…${text.slice(-half)}`).toWellFormed();
}

export function withResult<Fields extends { result?: string; resultBase64?: string }>(
  { result, resultBase64, ...rest }: Fields,
  valueBytesMax: number,
) {
  const bytes = decodePayload('result', result, resultBase64, valueBytesMax);
  return { ...rest, ...(bytes && { result: bytes }) };
}

/** For a step or a message, which need no value. */
export function withOptionalValue<Fields extends { value?: string; valueBase64?: string }>(
  { value, valueBase64, ...rest }: Fields,
  valueBytesMax: number,
) {
  const bytes = decodePayload('value', value, valueBase64, valueBytesMax);
  return { ...rest, ...(bytes && { value: bytes }) };
}

function decodePayload(
  name: string,
  text: string | undefined,
  base64: string | undefined,
  valueBytesMax: number,
): Buffer | undefined {
  const given = base64 ?? text;
  if (given === undefined) return undefined;
  const field = base64 === undefined ? name : `${name}Base64`;
  if (text !== undefined && base64 !== undefined)
    throw badField(field, `can't be combined with ${name}; use only one of them`);
  const bytes = Buffer.from(given, base64 === undefined ? 'utf8' : 'base64');
  if (bytes.length <= JOB_RESULT_BYTES_MAX) return validateLength(bytes, field, valueBytesMax);
  const detail = `${field} must not be longer than ${JOB_RESULT_BYTES_MAX} bytes; write the data to a key, and pass that key's name instead`;
  throw new ServiceError('too-large', detail, { field });
}
