/** Checks each operation of a pipeline on its own, by the rules for reads and for writes. */

import { ServiceError } from '../../api/service-error.js';
import type { Authorize, Refusals } from '../service/call-context.js';
import { isKeyRead } from '../service/pipeline-order.js';
import type { PipelineOp, PipelineOutcome, PipelineResult } from '../service/service.js';
import type { ClientRights, RightsCheck } from './rights-check.js';

/** @param run executes the operations that are allowed at the start */
export async function guardPipeline(
  ops: readonly PipelineOp[],
  client: ClientRights,
  run: (allowed: readonly PipelineOp[], authorize: Authorize) => Promise<PipelineResult>,
): Promise<PipelineResult> {
  const review = reviewerOf(ops, client);
  const refused = await refusalsAtStart(client, review);
  const result = await run(refused === undefined ? ops : ops.filter((op) => !refused.has(op)), review);
  const lost = await refusalsAtEnd(ops, review);
  if (refused === undefined && lost === undefined) return result;
  const executed = result.outcomes.values();
  const outcomes = ops.map((op): PipelineOutcome => {
    const error = refused?.get(op);
    if (error !== undefined) return failed(error);
    const outcome = executed.next().value as PipelineOutcome;
    const lateError = isKeyRead(op) ? lost?.get(op) : undefined;
    return lateError === undefined ? outcome : failed(lateError);
  });
  const [first] = outcomes;
  if (first !== undefined && isUnauthenticated(first) && outcomes.every(isUnauthenticated)) throw first.error;
  return { outcomes, revision: result.revision };
}

async function refusalsAtStart(client: ClientRights, review: Authorize): Promise<Refusals> {
  let refusals: Refusals;
  try {
    await client.decide(async () => {
      refusals = undefined;
      refusals = await review();
      const [first] = refusals?.values() ?? [];
      if (first !== undefined) throw first;
    });
  } catch (error) {
    if (refusals === undefined || !(error instanceof ServiceError) || error.code !== 'forbidden') throw error;
  }
  return refusals;
}

/** Returns a function that finds the refused operations, again only if the rights have changed. */
function reviewerOf(ops: readonly PipelineOp[], client: ClientRights): Authorize {
  let reviewed: { readonly rights: RightsCheck; readonly refusals: Refusals } | undefined;
  return () => {
    const rights = client.current();
    if (rights === undefined) return undefined;
    if (rights === reviewed?.rights) return reviewed.refusals;
    return rights.findRefusals(ops).then((found) => {
      reviewed = { rights, refusals: found.size === 0 ? undefined : found };
      return reviewed.refusals;
    });
  };
}

/** Never rejects with a refusal, since writes of the pipeline may have been applied. */
async function refusalsAtEnd(ops: readonly PipelineOp[], review: Authorize): Promise<Refusals> {
  try {
    return await review();
  } catch (error) {
    if (!(error instanceof ServiceError)) throw error;
    return new Map(ops.map((op) => [op, error]));
  }
}

function failed(error: ServiceError): PipelineOutcome {
  return { op: 'failed', error };
}

function isUnauthenticated(outcome: PipelineOutcome): outcome is PipelineOutcome & { op: 'failed' } {
  return outcome.op === 'failed' && outcome.error.code === 'unauthenticated';
}
