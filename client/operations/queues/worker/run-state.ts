/**
 * The states of one run of a handler. Each row says whether a step may begin, whether a result may
 * be committed, whether the claim is renewed, and where the events lead. Others change nothing.
 * In any state, a claim is also renewed while the end of its run is on its way (`Claim.isEnding`).
 */

export type RunEvent = 'throw' | 'drain' | 'lose' | 'decide' | 'suspend' | 'complete' | 'settle';
export type RunRight = 'begin' | 'commit' | 'renew';
export type RunState =
  | 'running'
  | 'failing'
  | 'failed'
  | 'lost'
  | 'decided'
  | 'completed'
  | 'settled'
  | 'suspending'
  | 'suspended';

type Row = { readonly may: readonly RunRight[] } & Partial<Record<RunEvent, RunState>>;

const ENDS = { decide: 'decided', complete: 'completed' } as const;

export const RUN_STATES: Readonly<Record<RunState, Row>> = {
  running: {
    may: ['begin', 'commit', 'renew'],
    throw: 'failing',
    lose: 'lost',
    suspend: 'suspending',
    ...ENDS,
  },
  /** The handler has thrown. Steps that have begun are still stored, so that none runs twice. */
  failing: { may: ['commit', 'renew'], drain: 'failed', lose: 'lost', ...ENDS },
  /** Those steps have ended. The worker finds out which failed steps may run again. */
  failed: { may: ['renew'], ...ENDS },
  /** The claim has ended, or may have. Only the cluster can tell whether a result still counts. */
  lost: { may: ['commit', 'renew'], ...ENDS },
  /** The settlement is fixed, whatever the handler goes on to do. */
  decided: { may: ['renew'], complete: 'completed', settle: 'settled' },
  /** A transaction of the handler has completed the job, so there is nothing to settle. */
  completed: { may: [] },
  settled: { may: [] },
  /** The handler seems to await only sleeps and messages. Its cleanups run. */
  suspending: { may: ['renew'], settle: 'suspended' },
  /** The job is back in its queue. If the handler turns out to be active, the job is woken. */
  suspended: { may: [] },
};

export function invariant(holds: boolean, broken: string): asserts holds {
  if (!holds) throw new Error(`a bug in the quorumkv worker: ${broken}`);
}
