/**
 * What clients need to know that a cluster can do, each with the first state format that has it. A
 * cluster takes a format only once every member supports it, so `KV-Format` of one node holds for
 * all of them, also in a rolling upgrade.
 */
export const FEATURES = Object.freeze({
  /** `/lock` and `/unlock`. */
  lockQueues: 6,
  /** Pipelines take increments, expiries and locks. */
  pipelinedUpdates: 6,

  /** `expiresAt`. */
  dates: 7,
  /** Pipelines take transactions and jobs. */
  pipelineVersion2: 7,
  /** Requests on jobs may name their trace and their worker. */
  jobHints: 7,
  /** One long poll for many queues. */
  queuePolls: 7,
  /** A preflight allows any header that the browser asks for. */
  corsHeaders: 7,
  /** `/txn` reads at an earlier `revision`. */
  pastTxn: 8,

  /** Jobs have a numbered journal, and claims may pass over suspects. */
  stepJournal: 8,
  /** Queues announce the ends of their jobs. */
  jobEnds: 8,
  children: 8,
});

export type Feature = keyof typeof FEATURES;
