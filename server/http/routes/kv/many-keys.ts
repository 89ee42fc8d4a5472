/** `DELETE /kv?prefix=`, `POST /txn` and `/sessions`. */

import { batchBodyBytesMax } from '../../../../api/limits.js';
import { ServiceError } from '../../../../api/service-error.js';
import type { Consistency } from '../../../../api/types.js';
import { isReadOnly, type AnyTxn } from '../../../../state-machine/any-txn.js';
import { partsOf } from '../../../../state-machine/compare-txn.js';
import type { ClientService } from '../../../service/service.js';
import { answerValues } from '../../answer.js';
import { badField } from '../../errors.js';
import { anyTxnBody, params } from '../../schema/requests.js';
import { timeSliced } from '../../time-slices.js';
import { refuseConditions } from './conditions.js';
import { pathParam, readJson, refuseOctetStream, sessionOf } from '../request.js';
import { route } from '../route.js';
import { countReturnedBytes, parseTxn } from './txn.js';

export const manyKeysRoutes = [
  route('deletePrefix', {
    // The prefix must not be empty: that is more likely an unset variable than the intent to delete
    // everything.
    query: params.deletePrefix,
    answers: 'DeletePrefixAnswer',
    async answer(ctx, { prefix }) {
      refuseConditions(ctx.req.headers);
      const command = { op: 'delete-prefix', prefix, ...sessionOf(ctx.req.headers) } as const;
      const { deleted, revision } = await ctx.state.service.update(command);
      ctx.state.revision = revision;
      return { deleted, revision: String(revision) };
    },
  }),
  route('txn', {
    details:
      'Send either checks and ops, or compares, then and else. Both forms accept the same operations. ' +
      "If a check or an operation's condition does not hold, the request fails with check-failed. A " +
      'read-only transaction is a read; any other requires write access.',
    query: params.txn,
    body: anyTxnBody,
    answers: 'TxnAnswer',
    async answer(ctx, { revision, consistency }, options) {
      const { valueBytesMax } = options;
      refuseOctetStream(ctx);
      refuseConditions(ctx.req.headers);
      const session = sessionOf(ctx.req.headers);
      const body = await readJson(ctx, batchBodyBytesMax(valueBytesMax));
      const queue = ctx.state.timeSliced ?? timeSliced;
      const txn = await queue(() => parseTxn(body, { valueBytesMax }));
      const result = await runTxn(ctx.state.service, { ...txn.command, ...session }, revision, consistency);
      if ('revision' in result) ctx.state.revision = result.revision;
      return answerValues(ctx, countReturnedBytes(txn.command, result), () => {
        const output = txn.render(result);
        if (output instanceof ServiceError) throw output;
        return output;
      });
    },
  }),
  route('openSession', {
    answers: 'SessionAnswer',
    async answer(ctx, _, { service }) {
      return { clientId: String(await ctx.state.service.openSession()), ttlMsMin: service.sessionTtlMsMin() };
    },
  }),
  route('closeSession', {
    answers: 'SessionClosedAnswer',
    async answer(ctx) {
      const id = pathParam(ctx, 'id');
      if (!/^[0-9]{1,15}$/.test(id)) throw badField('id', "must be a session's clientId");
      return { closed: await ctx.state.service.closeSession(Number(id)) };
    },
  }),
];

function runTxn(service: ClientService, txn: AnyTxn, revision: number | undefined, consistency: Consistency) {
  if (consistency !== 'linearizable' && !isReadOnly(txn))
    throw badField('consistency', 'is only allowed in a read-only transaction, without a session');
  if (revision === undefined)
    return isReadOnly(txn) ? service.readTxn(txn, consistency) : service.update(txn);
  if (isReadOnly(txn) && (txn.op === 'txn' ? txn.ops : partsOf(txn)).every((part) => 'key' in part))
    return service.readTxnAt(txn, { revision }, consistency);
  throw badField('revision', 'is only allowed in a read-only transaction on single keys, without a session');
}
