/** Whether a node that lacks a revision sends its client on to another. */

import test from 'ava';
import { ServiceError } from '../../api/service-error.js';
import type { HistorySpan, LeaderParts } from '../../server/service/parts.js';
import { OtherHistories } from '../../server/service/reads/other-histories.js';

/** This node has lost all changes through revision 1,000, and is asked for those after 500. */
async function sendsOn(...others: (HistorySpan | undefined)[]): Promise<boolean> {
  const store = {
    history: { extent: () => Promise.resolve({ lost: 1000, compacted: 0 }) },
  };
  const node = { store, state: { id: 'self' }, configuration: { members: others.map((_, id) => ({ id })) } };
  const link = { floor: (id: number) => Promise.resolve(others[id]) };
  const histories = new OtherHistories({ node, link } as unknown as LeaderParts);
  const refusal = Promise.reject(new ServiceError('revision-compacted', 'gone'));
  return histories
    .explain(500, refusal)
    .catch((error: unknown) => (error as ServiceError).details.askAnotherNode === true);
}

test('only a member that has the revision is worth asking, and any if none answers', async (t) => {
  t.true(await sendsOn({ lost: 400, applied: 2000 }, { lost: 0, applied: 0 }));
  t.false(await sendsOn({ lost: 1000, applied: 2000 }, { lost: 0, applied: 0 }), 'an empty member');
  t.false(await sendsOn({ lost: 100, applied: 300 }), 'a member that is far behind');
  t.true(await sendsOn(undefined, undefined));
});
