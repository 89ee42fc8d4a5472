/** Responses about a cluster whose second member is down, which a single node can't give. */

import { ok, type Step } from '../../client/scripted-server.js';

const MEMBER = { raft: 'h:1', rpc: 'h:2', voter: true, receivesSnapshot: null, shortOf: null };

const describeCluster = (secondAddress: string) => ({
  ...{ id: 'n1', cluster: 'demo', term: 3, commitIndex: 12, waitingFor: null },
  ...{ isLeader: true, leaderId: 'n1', leader: { id: 'n1', http: '127.0.0.1:8080' } },
  members: [
    {
      ...{ ...MEMBER, id: 'n1', role: 'leader', http: '127.0.0.1:8080', version: '1.2.3' },
      ...{ matchIndex: 12, lagEntries: 0, lagBytes: 0, lastContactMs: 0, reachable: true },
      snapshot: { phase: 'making', bytes: 7, totalBytes: null },
    },
    {
      ...{ ...MEMBER, id: 'n2', role: 'unknown', http: secondAddress, version: null },
      ...{ matchIndex: null, lagEntries: null, lagBytes: null, lastContactMs: null, reachable: false },
      snapshot: null,
    },
  ],
});

/** Reports the two members, accepts every change of them, and leaves other requests to `step`. */
export const twoMembers =
  (step: Step, secondAddress = '127.0.0.1:8090'): Step =>
  (response, seen, socket) => {
    const isAboutMembers = /^\/cluster\/(status|members|transfer)/.test(seen.path);
    const answer = ok(seen.method === 'GET' ? describeCluster(secondAddress) : { success: true });
    (isAboutMembers ? answer : step)(response, seen, socket);
  };
