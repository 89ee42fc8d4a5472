/** Every write that a pipeline may carry: its command for its JSON, and its answer for a result. */

import type { z } from 'zod';
import type { Output } from '../../../../api/operations/table.js';
import type { DeletePrefixResult, Write } from '../../../../state-machine/kv/commands/command.js';
import type { KeyUpdate, ResultOf, Update } from '../../../../state-machine/command.js';
import { mismatch, wireWrite } from '../../answer.js';
import type { JsonObject } from '../../body.js';
import { anyTxnBody, deleteBody, params, setBody } from '../../schema/requests.js';
import { validate } from '../../schema/validate.js';
import { writeConditions } from './conditions.js';
import { KEY_UPDATES } from './key-updates.js';
import { parseTxn, toSet, type ParseOptions, type Parsed } from './txn.js';

export type UpdateName = 'set' | 'delete' | 'deletePrefix' | 'txn' | keyof typeof KEY_UPDATES;
export type ParsedUpdate = Parsed<Update, Output<UpdateName>>;

export const UPDATE_BODIES: Readonly<Record<string, z.ZodObject>> = {
  set: setBody,
  delete: deleteBody,
  ...Object.fromEntries(Object.entries(KEY_UPDATES).map(([name, { body }]) => [name, body])),
  deletePrefix: params.deletePrefix,
  txn: anyTxnBody,
};

export function isUpdateName(name: unknown): name is UpdateName {
  return typeof name === 'string' && Object.hasOwn(UPDATE_BODIES, name);
}

/** Throws a `ServiceError` for invalid fields. They have neither `op` nor `session`. */
export function parseUpdate(name: UpdateName, fields: JsonObject, options: ParseOptions): ParsedUpdate {
  if (name === 'txn') return parseTxn(fields, options);
  if (name === 'set') return toParsedWrite(toSet(validate(setBody, fields), options.valueBytesMax));
  if (name === 'delete') {
    const body = validate(deleteBody, fields);
    return toParsedWrite({ op: 'delete', ...body, ...writeConditions({}, body) });
  }
  if (name === 'deletePrefix')
    return {
      command: { op: 'delete-prefix', ...validate(params.deletePrefix, fields) },
      render: ({ deleted, revision }: DeletePrefixResult) => ({ deleted, revision: String(revision) }),
    };
  const { body, toCommand, toOutput } = KEY_UPDATES[name];
  const command = toCommand(validate(body, fields), options.valueBytesMax);
  return { command, render: (result: ResultOf<KeyUpdate>) => toOutput(result, command.key) };
}

export function toParsedWrite(command: Write): Parsed<Write, Output<'set' | 'delete'>> {
  return {
    command,
    render: (result) =>
      result.status === 'revision-mismatch'
        ? mismatch(result.currentRevision, 'ifAbsent' in command && command.ifAbsent)
        : wireWrite(command.key, result),
  };
}
