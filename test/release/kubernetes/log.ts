/** Finds the errors in the log of the API server that it does not log on etcd. */

/** An error of any part, or a warning of the storage layer or of its etcd client. */
const ERROR =
  /^[EF]\d{4} |^W\d{4} .* (watcher|cacher|store|compact|delegator|reflector)\.go:|^\{"level":"(warn|error)"/;

/** Each of these was seen with `REAL_STORE=etcd`. */
const ALWAYS: readonly RegExp[] = [
  // At its start.
  /Found stale data, removed previous endpoints/,
  /namespaces \\"kube-system\\" not found/,
  // At its stop, if it is just listing keys for its statistics, as it does every minute.
  /KV\/Range".*code = Canceled desc = context canceled/,
  // The page that a test lets expire.
  /KV\/Range".*required revision has been compacted/,
];

/** These come from no store: the API server ends calls of its own, as when it stops. */
const CLOSED_BY_ITSELF: readonly RegExp[] = [
  /code = Canceled desc = grpc: the client connection is closing/,
  // Its informers watch its own API.
  /"Failed to watch" err="Get \\"https:\/\/[^/]+\/apis?\/\S+watch=true\\": context canceled"/,
];

const AFTER_A_KILL: readonly RegExp[] = [
  /code = Unavailable desc = error reading from server/,
  /etcdserver: request timed out/,
  /code = Unavailable desc = etcdserver: leader changed/,
];

export function findUnexpectedErrors(log: string, { hasKilledNode = false } = {}): string[] {
  const expected = [...ALWAYS, ...CLOSED_BY_ITSELF, ...(hasKilledNode ? AFTER_A_KILL : [])];
  return log
    .split('\n')
    .filter((line) => ERROR.test(line) && !expected.some((pattern) => pattern.test(line)));
}
