/** The members of the cluster: `/cluster/members`, and `/cluster/transfer`. */

import { PATHS } from '../../../api/paths.js';
import type { ChangeResponse } from '../../../api/types.js';
import type { ClusterRequest } from '../../members/request.js';
import { answerJson } from '../answer.js';
import { hasBody } from '../body.js';
import type { Context, Exchange } from '../context.js';
import { badField } from '../errors.js';
import { addressesBody, validate, params, memberBody, memberPath, transferBody } from '../schema/requests.js';
import { bodyOf, callerOf, pathParam } from './request.js';
import { READ_ERRORS, type Route, route } from './route.js';

const ONE = `${PATHS.members}/{id}`;
const CHANGE = {
  answers: { 200: 'ChangeAnswer', 202: 'ChangeAnswer' },
  errors: [...READ_ERRORS, 'membership-conflict'],
} as const;

export const membersRoute = route('get', PATHS.members, 'The members of the cluster', {
  answers: 'MembersAnswer',
  async answer(_: Exchange, __, { service }) {
    const { members, waitingFor } = (await service.leaderMembers()) ?? service.clusterStatus();
    return { members, waitingFor };
  },
});

export const memberRoutes: readonly Route[] = [
  membersRoute,
  route('post', PATHS.members, 'Add a node as a learner, and promote it once it has caught up', {
    ...CHANGE,
    body: memberBody,
    async answer(ctx, _, options) {
      const { voter = true, ...member } = await bodyOf(ctx, options, memberBody);
      await change(ctx, { type: 'add', ...member, voter });
    },
  }),
  route('delete', ONE, 'Remove a member', {
    ...CHANGE,
    answer: (ctx) => change(ctx, { type: 'remove', id: idOfPath(ctx) }),
  }),
  route('patch', ONE, 'Change the address of a member', {
    ...CHANGE,
    body: addressesBody,
    async answer(ctx, _, options) {
      const addresses = await bodyOf(ctx, options, addressesBody);
      if (Object.keys(addresses).length === 0)
        throw badField('raft', 'is missing, as are rpc and http; give at least one');
      await change(ctx, { type: 'readdress', id: idOfPath(ctx), addresses });
    },
  }),
  route('post', `${ONE}/promote`, 'Make a learner a voter', {
    ...CHANGE,
    async answer(ctx, _, options) {
      if (hasBody(ctx.req)) await bodyOf(ctx, options, params.none);
      await change(ctx, { type: 'promote', id: idOfPath(ctx) });
    },
  }),
  route('post', PATHS.transfer, 'Transfer leadership', {
    ...CHANGE,
    body: transferBody,
    async answer(ctx, _, options) {
      const to = hasBody(ctx.req) ? await bodyOf(ctx, options, transferBody) : {};
      await change(ctx, { type: 'transfer', ...to });
    },
  }),
];

async function change(ctx: Context, request: ClusterRequest): Promise<void> {
  const answer = await ctx.state.service.changeCluster(request, callerOf(ctx));
  const isDone = answer.status === 'done';
  const response: ChangeResponse = { success: true, ...(!isDone && { waitingFor: answer.waitingFor }) };
  answerJson(ctx, isDone ? 200 : 202, response);
}

function idOfPath(ctx: Context): string {
  return validate(memberPath, { id: pathParam(ctx, 'id') }).id;
}
