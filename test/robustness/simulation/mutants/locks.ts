/** Mutants of locks and semaphores, in the state machine and in the SDK. */

import type { Mutant } from './mutants.js';

const MUTANTS: readonly Mutant[] = [
  {
    name: 'held-permit-handed-over',
    breaks: 'a permit is handed over only while its key is missing',
    original: 'found.record !== undefined',
    replacement: 'found.record !== undefined && caller !== undefined',
  },
  {
    name: 'any-id-is-the-holder',
    breaks: 'only its holder renews or releases a lock',
    original: 'startsWith(inlineValue(record), head)',
    replacement: 'true',
  },
  {
    name: 'last-waiter-first',
    breaks: 'waiters get a lock in order',
    original: 'waiters.find((',
    replacement: 'waiters.findLast((',
  },
  {
    name: 'asking-again-loses-the-place',
    breaks: 'a waiter that asks again keeps its place',
    original: 'place < 0 ? waiters.length : place',
    replacement: 'place < 0 ? waiters.length : (waiters.splice(place, 1), waiters.length)',
  },
  {
    name: 'release-hands-nothing-over',
    breaks: 'the release itself gives the lock to the next waiter',
    original: 'handOver(workingSet, keys, others);',
    replacement: '',
  },
  {
    name: 'handover-shortens-the-lock',
    breaks: "a lock that is handed over lasts as long as its waiter's place",
    original: 'next.deadlineMs - workingSet.logTimeMs',
    replacement: '1',
  },
  {
    name: 'token-of-a-renewal',
    breaks: 'the token is the revision that created the key',
    original: 'token: held.token',
    replacement: 'token: revision',
  },
  {
    name: 'dead-waiter-stays',
    breaks: 'a waiter loses its place unless it asks again',
    original: 'logTimeMs < waiter.deadlineMs',
    replacement: 'true',
  },
  {
    name: 'handover-of-another-waiter',
    breaks: 'a waiter takes only a handover with its own value',
    original: 'value === own',
    replacement: 'value !== undefined',
  },
];

export const LOCK_MUTANTS = MUTANTS.map((mutant): Mutant => ({
  ...mutant,
  workload: 'swarm',
  features: ['contenders'],
}));
