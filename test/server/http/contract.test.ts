/**
 * Checks the OpenAPI document against the server: every documented request is sent, and every
 * documented answer is provoked and checked.
 */

import { createHash } from 'node:crypto';
import { Validator } from '@seriousme/openapi-schema-validator';
import { Ajv2020, type ValidateFunction } from 'ajv/dist/2020.js';
import test, { type ExecutionContext } from 'ava';
import { ERRORS, type ErrorCode } from '../../../api/errors.js';
import { ROUTES } from '../../../server/http/routes/index.js';
import type { Route } from '../../../server/http/routes/route.js';
import { encodeRecord } from '../../../server/access/records.js';
import { openApiDocument, admissionErrors } from '../../../server/http/schema/openapi.js';
import { ServiceError } from '../../../api/service-error.js';
import { mayBePriorityCall } from '../../../api/priority-lane.js';
import { closeSchemas } from '../../support/assert-answer.js';
import { longTest, thinOut } from '../../support/size.js';
import { type Node, rawConnection, startNode } from './harness.js';
import { type Example, KEY, addJob, exampleOf, ID, send } from '../../support/examples.js';
import { encodeOps } from './binary-pipeline.js';

const sha256 = (token: string): string => createHash('sha256').update(token).digest('hex');

type Json = Record<string, unknown>;

const document = openApiDocument(ROUTES, '1.2.3');
const ajv = new Ajv2020({
  strict: false,
  allErrors: true,
  inlineRefs: false,
  code: { optimize: false },
  formats: { int64: true },
});
ajv.addSchema({ $id: 'doc', ...document, components: closeSchemas(document['components']) });

const nameOf = ({ method, path }: Route): string => `${method} ${path}`;

function targetOf(route: Route): string {
  const { path, query } = exampleOf(route);
  return `${path}?${new URLSearchParams(query).toString()}`;
}

function at(json: unknown, ...names: string[]): Json {
  let found: unknown = json;
  for (const name of names) found = (found as Json | undefined)?.[name];
  return (found ?? {}) as Json;
}

/**
 * The answers that each test has received, and that matched the document:
 * `<method> <path> <status>`, and the same with the code of a problem.
 */
const given = new WeakMap<ExecutionContext, Set<string>>();

function note(t: ExecutionContext, route: Route, status: string, code?: unknown): void {
  const answers = given.get(t) ?? new Set();
  given.set(t, answers.add(`${nameOf(route)} ${status}`));
  if (typeof code === 'string') answers.add(`${nameOf(route)} ${status} ${code}`);
}

/** By the text of their schemas, since all failures have the same one. */
const validators = new Map<string, ValidateFunction | undefined>();

function findValidator(names: readonly string[]): ValidateFunction | undefined {
  const text = JSON.stringify(at(document, ...names));
  const parts = names.map((name) => encodeURIComponent(name.replaceAll('~', '~0').replaceAll('/', '~1')));
  if (!validators.has(text)) validators.set(text, ajv.getSchema(`doc#/${parts.join('/')}`));
  return validators.get(text);
}

/** Checks that status, headers, type and body of the answer are documented. */
async function assertDocumented(t: ExecutionContext, operation: Route, response: Response): Promise<Json> {
  const { method, path } = operation;
  const what = `${method} ${path} ${response.status}`;
  const responses = at(document, 'paths', path, method.toLowerCase(), 'responses');
  const status = response.status === 500 ? 'default' : String(response.status);
  t.true(Object.hasOwn(responses, status), `${what} is not documented`);
  for (const header of Object.keys(at(responses, status, 'headers')))
    t.truthy(response.headers.get(header), `${what}: no ${header}`);
  const content = at(responses, status, 'content');
  const [type = ''] = (response.headers.get('content-type') ?? '').split(';');
  // A watch does not end.
  const text =
    type === 'text/event-stream'
      ? ((await response.body?.cancel().then(() => '')) ?? '')
      : await response.text();
  if (method === 'HEAD' || Object.keys(content).length === 0) {
    t.is(text, '', what);
    note(t, operation, status);
    return {};
  }
  t.true(Object.hasOwn(content, type), `${what}: ${type} is not documented`);
  if (!type.endsWith('json')) {
    note(t, operation, status);
    return {};
  }
  const body = JSON.parse(text) as Json;
  const validate = findValidator([
    'paths',
    path,
    method.toLowerCase(),
    'responses',
    status,
    'content',
    type,
    'schema',
  ]);
  t.truthy(validate, `${what}: no schema`);
  t.true(validate?.(body), `${what}: ${ajv.errorsText(validate?.errors)}\n${text}`);
  note(t, operation, status, body['code']);
  return body;
}

/** The token of alice, who has no role. */
const NO_ROLE = 'idler-idler-idler';
const TOKEN = { id: String(ID), sha256: sha256(NO_ROLE), createdMs: 0 };

/** Creates what the valid requests refer to, and ends all disturbances. */
async function seed({ service }: Node): Promise<void> {
  service.leading = true;
  service.unreadyReason = undefined;
  service.failure = undefined;
  await service.applyAuth({ kind: 'role', name: 'alice', record: encodeRecord({ rules: [] }) });
  await service.applyAuth({
    kind: 'user',
    name: 'alice',
    record: encodeRecord({ roles: [], tokens: [TOKEN] }),
  });
  await service.put(KEY, '1', 10);
  await addJob(service);
  if (!(await service.leases()).some(({ id }) => id === ID)) await service.grantLease(1000, ID);
}

longTest('an independent validator accepts the document', async (t) => {
  const result = await new Validator().validate(structuredClone(document));
  t.true(result.valid, JSON.stringify(result.errors));
  t.true(ROUTES.flatMap(listDocumented).length > 300);
});

test('every integer that can exceed 32 bits has the format int64', (t) => {
  const formats: unknown[] = [];
  JSON.stringify(document, (_, part: Json | null) => {
    const { type, minimum = -Infinity, maximum = Infinity, format } = part ?? {};
    const fits = Number(minimum) >= -(2 ** 31) && Number(maximum) < 2 ** 31;
    if ([type].flat().includes('integer') && !fits) formats.push(format);
    return part;
  });
  t.true(formats.length > 600);
  t.deepEqual([...new Set(formats)], ['int64']);
});

test("the published answers allow a later release's fields and values, but these tests don't", async (t) => {
  const { url } = await startNode(t);
  const problem = (await (await fetch(`${url}/get?key=missing`)).json()) as Json;
  const published = at(document, 'components', 'schemas');
  const isPublished = ajv.compile(at(published, 'Problem'));
  const isDocumented = (body: Json): boolean => ajv.validate('doc#/components/schemas/Problem', body);
  t.true(isDocumented(problem));
  for (const later of [{ hint: 'a new field' }, { code: 'a-new-code' }]) {
    t.true(isPublished({ ...problem, ...later }));
    t.false(isDocumented({ ...problem, ...later }));
  }
  t.false(isPublished({ ...problem, code: 404 }));
  t.notRegex(JSON.stringify(published), /"additionalProperties":false|"enum":|"const":"/);
});

test('a set with an unknown lease fails as documented', async (t) => {
  const node = await startNode(t);
  const sets = ROUTES.filter(({ body }) => body !== undefined && 'lease' in body.shape);
  t.true(sets.length >= 4);
  for (const operation of sets) {
    const sent = exampleOf(operation);
    sent.body = { ...('key' in (sent.body as Json) && { key: KEY }), value: 'v', lease: '404' };
    const { code } = await assertDocumented(t, operation, await send(node.url, operation, sent));
    t.is(code, 'lease-not-found');
    t.true(operation.errors.includes('lease-not-found'), nameOf(operation));
  }
});

longTest('every valid request is answered as documented, with a body that matches its schema', async (t) => {
  const node = await startNode(t);
  for (const operation of ROUTES) {
    for (const [status, answer] of Object.entries(operation.answers)) {
      await seed(node);
      const sent = exampleOf(operation);
      if (status === '304') sent.headers['If-None-Match'] = '*';
      if (status === '307') {
        node.service.leading = false;
        sent.query['redirect'] = 'true';
      }
      // A single node could make none of these changes.
      node.service.changeCluster = () => Promise.resolve({ status: 'done' });
      const takeSnapshot = node.service.takeSnapshot.bind(node.service);
      if (status === '202') {
        node.service.takeSnapshot = () => Promise.resolve(undefined);
        node.service.changeCluster = () => Promise.resolve({ status: 'waiting', waitingFor: 'n2' });
      }
      if (status === '503') node.service.unreadyReason = 'starting';
      if (operation.body !== undefined) {
        const pointer = `doc#/paths/${encodeURIComponent(operation.path.replaceAll('/', '~1'))}/${operation.method.toLowerCase()}/requestBody/content/application~1json/schema`;
        t.true(ajv.validate(pointer, sent.body), `${nameOf(operation)}: ${ajv.errorsText()}`);
      }
      const response = await send(node.url, operation, sent);
      node.service.takeSnapshot = takeSnapshot;
      t.is(String(response.status), status, `${nameOf(operation)}: ${response.statusText}`);
      const body = await assertDocumented(t, operation, response);
      if (answer === 'document') t.is(body['openapi'], '3.1.0');
    }
  }
  assertAllGiven(t, 'valid');
});

test('raw bytes, in both directions', async (t) => {
  const node = await startNode(t);
  for (const operation of ROUTES.filter(({ raw }) => raw !== undefined && raw !== 'unlisted-answer')) {
    await seed(node);
    const sent = exampleOf(operation);
    if (operation.raw === 'answer') sent.headers['Accept'] = 'application/octet-stream';
    else sent.headers['Content-Type'] = 'application/octet-stream';
    if (operation.raw === 'body') {
      sent.body = 'raw';
      sent.query['ttlMs'] = '1000';
    }
    if (operation.raw === 'both') sent.body = encodeOps([{ op: 'get', key: KEY }]);
    const response = await send(node.url, operation, sent);
    t.is(response.status, 200);
    if (operation.raw !== 'body') t.is(response.headers.get('content-type'), 'application/octet-stream');
    await assertDocumented(t, operation, response);
  }
});

test('/get lists only JSON, so that a generated client knows the type of its answer', (t) => {
  for (const path of ['/get', '/kv/get']) {
    const content = at(document, 'paths', path, 'get', 'responses', '200', 'content');
    t.deepEqual(Object.keys(content), ['application/json'], path);
  }
});

const READER = 'reader-reader-reader';
const WRITER = 'writer-writer-writer';

/** Tokens that do not have the rights. */
const INSUFFICIENT_TOKENS: Record<string, string> = { write: READER, admin: WRITER };

/** Changes a valid request, or the service, so that it fails with `code`. */
async function provoke(node: Node, operation: Route, sent: Example, code: ErrorCode): Promise<void> {
  switch (code) {
    case 'job-not-found':
      sent.query['id'] = 'missing';
      return;
    case 'bad-request':
      sent.query['nope'] = '1';
      return;
    case 'wrong-cluster':
      sent.headers['KV-Cluster'] = 'another';
      return;
    case 'cross-site':
      sent.headers['Sec-Fetch-Site'] = 'cross-site';
      return;
    case 'protected-mode':
      sent.headers['KV-Protected'] = 'address';
      return;
    case 'key-not-found':
      await node.service.update({ op: 'delete', key: KEY });
      return;
    case 'bad-json':
      sent.body = '{';
      return;
    case 'unsupported-media-type':
      sent.headers['Content-Encoding'] = 'br';
      return;
    case 'too-large':
      if (operation.body === undefined) node.service.failure = new ServiceError(code, 'too many keys');
      else sent.body = 'x'.repeat(9_000_000);
      return;
    case 'revision-mismatch':
      sent.headers['If-Match'] = '"1"';
      return;
    case 'check-failed':
      sent.body = { checks: [{ key: KEY, revision: '1' }] };
      return;
    case 'unauthenticated':
      return;
    case 'forbidden':
      sent.headers['Authorization'] = `Bearer ${INSUFFICIENT_TOKENS[operation.rights] ?? NO_ROLE}`;
      return;
    default:
      node.service.failure = new ServiceError(code, 'provoked');
  }
}

longTest('every documented failure is answered as documented', async (t) => {
  const node = await startNode(t);
  const clients = [
    { name: 'reader', sha256: sha256(READER), rights: 'read' },
    { name: 'writer', sha256: sha256(WRITER), rights: 'write' },
  ] as const;
  const withAuth = await startNode(t, { auth: { clients } });
  await seed(withAuth);
  const counting = await startNode(t, { requestsPerSecond: 1e-3 });
  t.is((await fetch(`${counting.url}/status`)).status, 200);
  const guarded = (code: ErrorCode, { name }: Route): Node | undefined => {
    // The priority lane refuses only what exceeds its own budget.
    if (code === 'rate-limited')
      return mayBePriorityCall(name) && name !== 'set' && name !== 'txn' ? undefined : counting;
    return code === 'unauthenticated' || code === 'forbidden' ? withAuth : undefined;
  };
  const routes = thinOut(ROUTES, 6);
  for (const operation of routes) {
    for (const code of new Set<ErrorCode>([...admissionErrors(operation), ...operation.errors])) {
      if (code === 'request-timeout' || code === 'not-implemented') continue;
      await seed(node);
      const sent = exampleOf(operation);
      await provoke(node, operation, sent, code);
      const response = await send((guarded(code, operation) ?? node).url, operation, sent);
      t.is(response.status, ERRORS[code].status, `${nameOf(operation)} ${code}`);
      const body = await assertDocumented(t, operation, response);
      if (operation.method !== 'HEAD') t.is(body['code'], code);
    }
  }
  assertAllGiven(t, 'failure', routes);
});

longTest('an internal error is a problem document, too', async (t) => {
  const node = await startNode(t);
  for (const operation of ROUTES.filter((one) => !INFALLIBLE.has(nameOf(one)))) {
    await seed(node);
    node.service.failure = new Error('secret');
    const response = await send(node.url, operation, exampleOf(operation));
    t.is(response.status, 500, nameOf(operation));
    const body = await assertDocumented(t, operation, response);
    t.false(JSON.stringify(body).includes('secret'));
  }
  assertAllGiven(t, 'internal');
});

/**
 * These routes only return what the node knows, so they can't fail, although the document allows
 * errors for every request.
 */
const INFALLIBLE = new Set(
  ROUTES.filter(
    ({ name, isServedAtStart }) => isServedAtStart === true || name === 'auth' || name === 'changeStream',
  ).map(nameOf),
);

type Answer = readonly [status: string] | readonly [status: string, code: string];

/**
 * Every documented answer, and every code in the description of a failure. Answers to HEAD have no
 * body, and so no code.
 */
function listDocumented(route: Route): Answer[] {
  const responses = at(document, 'paths', route.path, route.method.toLowerCase(), 'responses');
  return Object.entries(responses).flatMap(([status, response]): Answer[] => {
    if (status === 'default') return INFALLIBLE.has(nameOf(route)) ? [] : [[status]];
    const { description } = response as { description: string };
    const codes = route.method === 'HEAD' ? [] : [...description.matchAll(/(?:^|; )([a-z-]+): /g)];
    return [[status], ...codes.map(([, code = '']): Answer => [status, code])];
  });
}

/** Which of the tests in this file has to provoke a documented answer. */
type Kind = 'valid' | 'failure' | 'internal' | '408' | '501';

function classify(route: Route, status: string, code?: string): Kind {
  if (status === 'default') return 'internal';
  if (status === '408' || status === '501') return status;
  return code === undefined && Object.hasOwn(route.answers, status) ? 'valid' : 'failure';
}

/** Checks that the test has received every documented answer of this kind. */
function assertAllGiven(t: ExecutionContext, kind: Kind, routes: readonly Route[] = ROUTES): void {
  const documented = routes.flatMap((route) =>
    listDocumented(route)
      .filter(([status, code]) => classify(route, status, code) === kind)
      .map((answer) => [nameOf(route), ...answer].join(' ')),
  );
  t.not(documented.length, 0);
  t.deepEqual(
    documented.filter((answer) => given.get(t)?.has(answer) !== true),
    [],
  );
}

test('a transfer coding other than chunked is 501 (RFC 9112 §6.1)', async (t) => {
  const node = await startNode(t);
  for (const operation of ROUTES.filter(({ errors }) => errors.includes('not-implemented'))) {
    const { method } = operation;
    const connection = await rawConnection(t, node.port);
    const line = `${method} ${targetOf(operation)} HTTP/1.1`;
    connection.socket.write(`${line}\r\nHost: x\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n`);
    t.regex(await connection.until(/"code":"not-implemented"/), /^HTTP\/1\.1 501 /);
    note(t, operation, '501', 'not-implemented');
  }
  assertAllGiven(t, '501');
  t.deepEqual(node.service.proposed, []);
});

longTest('an incomplete body is 408', async (t) => {
  const node = await startNode(t, { limits: { requestTimeoutMs: 1000, headersTimeoutMs: 1000 } });
  await Promise.all(
    ROUTES.filter(({ errors }) => errors.includes('request-timeout')).map(async (operation) => {
      const { method } = operation;
      const connection = await rawConnection(t, node.port);
      const head = `${method} ${targetOf(operation)} HTTP/1.1`;
      connection.socket.write(`${head}\r\nHost: x\r\nContent-Length: 100\r\n\r\n{`);
      const answer = await connection.until(/"code":"request-timeout"/);
      t.regex(answer, /^HTTP\/1\.1 408 /);
      t.regex(answer, /\r\nKV-Revision: \d/);
      t.regex(answer, /\r\nKV-Leader: /);
      note(t, operation, '408', 'request-timeout');
    }),
  );
  assertAllGiven(t, '408');
  t.deepEqual(node.service.proposed, []);
});
