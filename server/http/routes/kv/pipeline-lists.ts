/** The listings of a pipeline. Each is a call of its own, with the usual rights and limits. */

import {
  PIPELINE_LIST_BYTES_MAX,
  PIPELINE_LIST_LIMIT_MAX,
  PIPELINE_READ_BYTES_MAX,
} from '../../../../api/limits.js';
import { ServiceError } from '../../../../api/service-error.js';
import type { Consistency, ListResponse } from '../../../../api/types.js';
import { TOO_MUCH } from '../../../service/pipeline.js';
import type { Context } from '../../context.js';
import { badField } from '../../errors.js';
import { listOp, params } from '../../schema/requests.js';
import { validate } from '../../schema/validate.js';
import { parseParams } from '../../target.js';
import { type ListParams, readPage } from './list.js';

/** Pages that are read at once, to limit the values in memory before their size is known. */
const PAGES_MAX = 64;

/** All but `consistency` may read many more keys than the page has, and so delay the pipeline. */
const REFUSED_PARAMS = ['countOnly', 'delimiter', 'offset', 'previewBytes', 'consistency'];

export interface CheckedList {
  readonly list: ListParams;
}

export function checkList(raw: unknown): CheckedList {
  const given = parseParams(validate(listOp, raw).query);
  const refused = REFUSED_PARAMS.find((name) => name in given);
  if (refused !== undefined)
    throw badField(refused, 'is not supported for a listing in a pipeline; use GET /kv');
  const list = validate(params.list, given);
  return { list: { ...list, limit: Math.min(list.limit ?? Infinity, PIPELINE_LIST_LIMIT_MAX) } };
}

/** Concurrent pages share their read index, like all concurrent reads. */
export async function readLists(
  ctx: Context,
  lists: readonly CheckedList[],
  consistency: Consistency,
): Promise<{ readonly pages: readonly (ListResponse | ServiceError)[]; readonly bytes: number }> {
  const pages: (ListResponse | ServiceError)[] = [];
  let bytes = 0;
  const read = async ({ list }: CheckedList): Promise<ListResponse | ServiceError> => {
    try {
      if (bytes >= PIPELINE_READ_BYTES_MAX) return new ServiceError('too-large', TOO_MUCH);
      const page = await readPage(ctx, { ...list, consistency }, PIPELINE_LIST_BYTES_MAX);
      if (bytes >= PIPELINE_READ_BYTES_MAX) return new ServiceError('too-large', TOO_MUCH);
      bytes += page.bytes;
      return page.body();
    } catch (error) {
      if (error instanceof ServiceError) return error;
      throw error;
    }
  };
  for (let from = 0; from < lists.length; from += PAGES_MAX)
    pages.push(...(await Promise.all(lists.slice(from, from + PAGES_MAX).map(read))));
  return { pages, bytes };
}
