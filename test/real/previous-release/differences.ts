/** Where this build differs from earlier releases, and why that breaks no program. */

/** Files that are not run. */
export const NO_PROGRAMS: Readonly<Record<string, string>> = {
  'test/client/bursts.test.ts': 'It calls private functions of the SDK.',
  'test/client/key-order.test.ts': 'It calls private functions of the SDK.',
  'test/client/step-error.test.ts': 'It calls private functions of the SDK.',
  'test/client/package.test.ts': 'It packs the sources of its release.',
  'test/testing/package.test.ts': 'It packs the sources of its release.',
};

/**
 * Messages whose wording has changed, as the source of a release's tests quotes them, and what
 * replaces each quote. The tests still run, and check everything else as before.
 */
export const REWORDED: readonly (readonly [released: string, current: string])[] = [
  [
    'the run has not ended after its signal was aborted, so it loses what it has deferred, such as a lock; stop its work when job.signal is aborted',
    'the handler kept running after job.signal was aborted, so its deferred callbacks are running now and may release its locks; stop the handler when job.signal is aborted',
  ],
  ['has not ended within its runTimeoutMs of 1000 ms', 'timed out after 1000 ms (runTimeoutMs)'],
  ['has not ended within its runTimeoutMs of 2000 ms', 'timed out after 2000 ms (runTimeoutMs)'],
  ['jobs arrive too late to be started', 'jobs are arriving too late to start'],
  ['progress must have at most', 'progress must be at most'],
  ['the check of "k" had failed', 'the check on "k" failed'],
  ['used the name "s" for a step already', 'already has a step named "s"'],
  ['check of "k" in the step', 'check on "k" failed in the step'],
  ['check of "lock"', 'check on "lock"'],
  ['did not end within 100 simulated', 'did not finish within 100 simulated'],
  ['must be the client of the transaction', "must be the transaction's client"],
  ['module express-session', 'express-session module'],
  ['seems to wait for real', 'seems to be waiting for real'],
  ['that this client has acquired', 'acquired by this client'],
  ['could be minutes or months', 'could mean minutes or months'],
  ['a value is incomplete', 'part of a value will be lost'],
  ['/name a revision/', '/choose a revision/'],
  ['KeyvQuorum of its own', 'its own KeyvQuorum'],
  ['items of a list that the schema does not show', 'list items that the schema filters out'],
  ['which item of a list owns', 'which list item owns'],
  ['no session from http', 'http.* did not open a session'],
  ['^no session from .*,', '^http.* did not open a session .*,'],
  ['failFast does not wait', 'failed immediately .failFast'],
  ['does not know this release of Socket', 'does not support this version of Socket'],
  ['in UTF-8, the namespace', 'in UTF-8, including the namespace'],
  ['was changed by others', 'was changed by another writer'],
  ['ifRevision contradict', "can't be combined with ifRevision"],
  ['/nothing within \\d+ ms', '/timed out after \\d+ ms'],
  ['certificate of its authority in the option ca', 'pass its CA certificate as tls.ca'],
  ['has 300002 bytes', 'is 300002 bytes'],
  ['a job of queues', 'a job in queues'],
  ['stays failed, also after a snooze', 'stays failed, even after a snooze'],
  ['there are n1, n2, n3', 'the nodes are n1, n2, n3'],
  ['/has returned/', '/has already returned/'],
  ['/atomic\\(\\) has returned/', '/returned by atomic\\(\\)/'],
  ['an invalid date is null', 'an invalid date becomes null'],
  ['holds a value that is no lock', 'holds a value that is not a lock'],
  [
    '; if http:\\S+ is running, its cluster may have no majority',
    '; http:\\S+ may be frozen, overloaded, or waiting for a leader',
  ],
  ['before that: .*: socket hang up$', 'before that: .*: socket hang up; .* leader$'],
  ['socket hang up; if .* leader', 'socket hang up; .* leader'],
];

const REFUSED_UPDATE = 'An update that 0.5.0 had stored was refused.';
const DEAD_BY_SET = 'A step that returned a Set, which 0.5.0 allows, made its job dead after its effect.';
const NO_FINALLY = 'A close left the handler before its next step, so that its finally never ran.';
const UNDONE_JOB = 'A job reached its catch and its finally, which undid its steps, and then went on.';
/** No wrong result, but a limit of the SDK: such a program upgrades its nodes first. */
const OLD_NODE = 'It plays a node before 0.6.0, which the SDK no longer serves.';

const OLD_NODES = Object.fromEntries(
  [
    'a cluster without dates gets times to live, until it is upgraded',
    'a cluster that refuses dates with * gets times to live, until it is upgraded',
    '* a client locks by plain writes, which exclude the queue and vice versa',
    'without a queue, a client yields to others before it locks a key again',
    'at a full quota, a release still frees the lock',
    'after a lock was refused for lack of room, other locks still use their queues',
    'a node whose pipelines take no *',
    'queue: * 0.4.0*',
    'with a node before version 0.4.0, each watch has its own connection',
  ].map((title) => [title, OLD_NODE]),
);

const OWN_REQUEST = 'It expects a second request for each job, which only made a worker slower.';

/** No wrong result either: a seed gives the same run only with the same version. */
const OTHER_FAULTS = {
  'a mirror shows whole revisions in order during crashes and partitions, seed 2':
    'It expects that the faults of this seed hit the node of its mirror.',
};

const EMPTY_TOKEN = {
  'a token may come from a file, with its line end': 'An empty token was refused for its characters.',
};

const EVERY_RELEASE = {
  'each method of the client is known to be on a single key, or not':
    'It is no program: it fails for each new method, so that the method gets a test.',
  'a lease whose revocation was not confirmed: unknown, whatever a retry finds':
    'A revocation that had succeeded was reported as lease-not-found if its first response was lost.',
  'a node that is too busy to answer, but accepts connections, gets no call twice':
    'It expects no probes of the other nodes, which now tell whether they have elected a new leader.',
};

const GETTER_TWICE = 'A write called the getters of its value twice, so one that works once failed it.';
const REPEATED_GETTERS = {
  'values: * and the field empty calls': GETTER_TWICE,
  'values: * and the field set calls': GETTER_TWICE,
  'values: update with the codec schema * calls': GETTER_TWICE,
  'values: transact with the codec schema * calls': GETTER_TWICE,
};

/**
 * The wrong result of a release, by its version, and by the title of its test or the label of a
 * generated program's fact. `*` is any text.
 */
export const DIFFERENCES: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  '0.14.0': EVERY_RELEASE,
  '0.13.0': EVERY_RELEASE,
  '0.12.0': EVERY_RELEASE,
  '0.11.0': {
    ...EVERY_RELEASE,
    'if the deadline ends the last attempt, the error says why the one before it failed':
      'It expects the message to end without naming a missing majority as a possible cause.',
    'no URL has an id while several pages of sessions are listed and cleared':
      'It refuses the first request as too large. That now lists one key, which is never too large.',
  },
  '0.10.0': EVERY_RELEASE,
  '0.9.0': {
    ...EVERY_RELEASE,
    'the retry of a hanging job * finds its lock free': 'A handler lost its lock, and onError was not told.',
  },
  '0.8.0': {
    ...EVERY_RELEASE,
    'queue: concurrent enqueues, claims and completions share requests, and keep their order': OWN_REQUEST,
    'queue: when a handler returns, its result has a request of its own': OWN_REQUEST,
    'after a lost answer, the caller gets the value, and a newer one stays':
      'It expects that getAndDelete is one transaction, which shared no request and refused large values.',
    ...EMPTY_TOKEN,
    ...REPEATED_GETTERS,
    'values: * and the field null calls': GETTER_TWICE,
    'jobs: the order with one slot, *':
      'A claim passed the result before it, so a job of low priority passed an urgent one of its group.',
    'exits: the earlier job that forgetsProgress gives':
      'A job that had not awaited its progress stayed active while the next one ran in its slot.',
  },
  '0.7.0': {
    ...EVERY_RELEASE,
    ...EMPTY_TOKEN,
    ...OTHER_FAULTS,
    'a closing worker begins no step in the second half of its time limit': UNDONE_JOB,
    'a close with the limit 10000 during a step of 6000 ms reaches the finally': UNDONE_JOB,
    'a job that gets no slot for its step reaches the finally around that step': UNDONE_JOB,
  },
  '0.6.0': {
    ...EVERY_RELEASE,
    ...OLD_NODES,
    ...OTHER_FAULTS,
    '*: edits give what they would give without the schema, or are refused': REFUSED_UPDATE,
    'an update loses no item of a list whose schema *': REFUSED_UPDATE,
    'a schema that sorts a list gives no item the fields of another': REFUSED_UPDATE,
    'broadcasts keep their order through broken connections, and a refused one is reported':
      'A message of Socket.IO that was larger than a value did not reach the other servers.',
    'rooms, bytes, acknowledgements and requests reach the other server':
      'It expects no key of a running server, which sent heartbeats in every namespace instead.',
    'a closing worker begins no further step': NO_FINALLY,
    'a look-up keeps what it has deferred when a close stops another branch': NO_FINALLY,
    'a Set as the result of a step *': DEAD_BY_SET,
    'a lock on a key that holds data fails at once, unless the key expires':
      'A lock did not wait for a client that had taken its key by a plain set, as it does in 0.5.0.',
  },
  '0.5.0': {
    ...EVERY_RELEASE,
    ...OLD_NODES,
    ...OTHER_FAULTS,
    'a mirror loads again after a compaction, and after its cluster is replaced':
      'It is no program, since it implements a private interface of the SDK.',
    'invalid options of the client throw and name the option': 'An endpoint with a path was refused.',
    'a job that never ends holds up a suspect only for a while':
      'A job that was lost once had to run alone, so one killed worker left the others with one slot.',
    'a job that crashes its process takes no sound job with it':
      'It expects that job to be dead sooner, because it ran alone after its first loss.',
    'a final error that is thrown by its message ends the job, and a retry runs only its steps':
      'An error with the text of a caught one was taken for it, so a retry charged after the bill.',
  },
};

export function isListed(version: string, label: string): boolean {
  const escape = (text: string): string => text.replaceAll(/[^\w\s]/g, '\\$&');
  return Object.keys(DIFFERENCES[version] ?? {}).some((pattern) =>
    new RegExp(`^${pattern.split('*').map(escape).join('.*')}$`).test(label),
  );
}
