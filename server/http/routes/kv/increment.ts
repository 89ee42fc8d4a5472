/** `POST /increment`. */

import { PATHS } from '../../../../api/paths.js';
import type { IncrementResponse } from '../../../../api/types.js';
import type { Exchange } from '../../context.js';
import { incrementBody } from '../../schema/requests.js';
import { bodyOf, sessionOf } from '../request.js';
import { WRITE_ERRORS, route } from '../route.js';
import { refuseConditions } from './conditions.js';

export const COUNTER_ERRORS = ['not-an-integer', 'out-of-bounds'] as const;

export const incrementRoute = route('post', PATHS.increment, 'Add to a counter, atomically', {
  details:
    'A missing key counts as 0. The key keeps its time to live and its lease; ttlMs applies only if it does not expire yet.',
  headers: ['KV-Session'],
  toLeader: true,
  body: incrementBody,
  answers: 'IncrementAnswer',
  errors: [...WRITE_ERRORS, ...COUNTER_ERRORS, 'upgrade-pending'],
  async answer(ctx: Exchange, _, options) {
    refuseConditions(ctx.req.headers);
    const session = sessionOf(ctx.req.headers);
    const body = await bodyOf(ctx, options, incrementBody);
    const { revision, value } = await ctx.state.service.increment({ op: 'increment', ...body, ...session });
    ctx.state.revision = revision;
    return incrementResponse(body.key, value, revision);
  },
});

export function incrementResponse(key: string, counter: number, revision: number): IncrementResponse {
  return { success: true, key, counter, revision: String(revision) };
}
