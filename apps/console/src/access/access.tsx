import type { ComponentChildren } from 'preact';
import { useContext } from 'preact/hooks';
import {
  TENANTS_LIMIT_MAX,
  type TenantsResponse,
  listLimitUses,
} from '../../../../api/inspection/tenants.js';
import { NAME_PATTERN, TOKEN_LABEL_LENGTH_MAX } from '../../../../api/limits.js';
import { describeKeys } from '../../../../api/rules.js';
import type { AccessRule, AuthResponse, TokenResponse } from '../../../../api/types.js';
import { ApiError, call } from '../api.js';
import { type Action, useAction, usePolled } from '../hooks.js';
import { ActionButton, Field, type FieldReader, PolledAlert, submitTo, Table } from '../components.js';
import { dateTime } from '../format.js';
import { Escaped } from '../keys/parts.js';
import { confirmPrefix, WildcardNotice } from '../keys/wildcard.js';
import { useRights } from '../rights.js';
import { type Column, Records } from '../store/tables.js';
import { LIMITS_NAME, LimitUses } from '../store/tenants.js';
import { ShowTokenContext } from './new-tokens.js';
import { askAboutRoles, askAboutRule, describeRule } from './questions.js';

const POLL_MS = 2_000;
const USAGE_POLL_MS = 5_000;
const UNCHANGED = 'Nothing was changed.';
const OPEN_QUESTION =
  'Stop requiring credentials? Anyone will then have full access on nodes without auth.clients.';

function pathOf(kind: 'users' | 'roles', name: string): string {
  return `auth/${kind}/${encodeURIComponent(name)}`;
}

/** The node can't explain every bad name, since a browser removes `.` and `..` from a path. */
function checkName(kind: 'user' | 'role', name: string): void {
  if (NAME_PATTERN.test(name)) return;
  throw new ApiError(
    'bad-request',
    `${JSON.stringify(name)} can't be a ${kind} name: start with a letter or digit, and use at most 64 ` +
      'characters from A-Z, a-z, 0-9, ".", "_", "@" and "-".',
  );
}

/** Users, their roles and tokens, and what each role may do. */
export function Access() {
  const polled = usePolled((signal) => call<AuthResponse>('auth', { signal }), POLL_MS);
  const { value: auth, error, refresh } = polled;
  const action = useAction(refresh);
  const isSecured = useRights().name !== null;
  if (auth === undefined) return <PolledAlert error={error} />;
  return (
    <>
      <h1>Access</h1>
      <PolledAlert error={error} />
      <p>
        {describeRequirement(auth, isSecured)}{' '}
        <ActionButton
          action={action}
          question={auth.required ? OPEN_QUESTION : askToRequire(isSecured)}
          work={() => change('PATCH', 'auth', { required: !auth.required })}
        >
          {auth.required
            ? 'Stop requiring credentials'
            : `Require credentials${isSecured ? ' on every node' : ''}`}
        </ActionButton>
      </p>
      <Users auth={auth} action={action} />
      {auth.users.length > 0 && <Tokens auth={auth} action={action} />}
      <Roles auth={auth} action={action} />
    </>
  );
}

/** @param isSecured the node that has answered requires credentials */
function describeRequirement({ required }: AuthResponse, isSecured: boolean): string {
  if (required) return 'Every node requires credentials.';
  return isSecured
    ? 'Credentials are required, because the configuration has auth.clients. Those clients are ' +
        'not listed here. A node whose configuration omits them would allow anonymous access.'
    : 'Nodes without auth.clients in their configuration require no credentials.';
}

function askToRequire(isSecured: boolean): string {
  const question =
    'Require credentials on every node? Every client without them will be rejected immediately';
  return isSecured
    ? `${question}.`
    : `${question}, including this console. You will then need a token to sign in.`;
}

async function change(method: 'PUT' | 'PATCH' | 'DELETE', path: string, body?: object): Promise<string> {
  await call(path, { method, ...(body && { body }) });
  return 'Done.';
}

interface SectionProps {
  readonly auth: AuthResponse;
  readonly action: Action;
}

/** The form replaces all roles of a user, and creates one that does not exist. */
async function saveUser(auth: AuthResponse, field: FieldReader): Promise<string> {
  const name = field('name');
  const roles: readonly string[] = field('roles').match(/[^\s,]+/g) ?? [];
  checkName('user', name);
  for (const role of roles) checkName('role', role);
  const before = auth.users.find((user) => user.name === name);
  const lost = before?.roles.filter((role) => !roles.includes(role)).join(', ') ?? '';
  const question = askAboutRoles(auth, name, roles);
  if (question !== undefined && !confirm(question)) return UNCHANGED;
  await change('PUT', pathOf('users', name), { roles });
  if (before === undefined) return `Created the user ${name}.`;
  return lost === '' ? 'Done.' : `Removed these roles from ${name}: ${lost}.`;
}

/** A role has one rule for a prefix, and its first rule creates it. */
async function addRule(auth: AuthResponse, field: FieldReader): Promise<string> {
  const name = field('name');
  checkName('role', name);
  const rule = { prefix: field('prefix'), right: field('right') as AccessRule['right'] };
  if (!confirmPrefix(rule.prefix)) return UNCHANGED;
  const question = askAboutRule(auth, name, rule);
  if (question !== undefined && !confirm(question)) return UNCHANGED;
  await change('PUT', pathOf('roles', name), { grant: [rule] });
  return auth.roles.some((role) => role.name === name) ? 'Done.' : `Created the role ${name}.`;
}

function Users({ auth, action }: SectionProps) {
  const { value: usage } = usePolled(
    (signal) =>
      call<TenantsResponse>('cluster/tenants', { query: { limit: String(TENANTS_LIMIT_MAX) }, signal }),
    USAGE_POLL_MS,
  );
  const columns: readonly Column<AuthResponse['users'][number]>[] = [
    { name: 'User', render: ({ name }) => name },
    { name: 'Roles', render: ({ roles }) => roles.join(', ') },
    {
      name: LIMITS_NAME,
      render: (user) => <LimitUses uses={listLimitUses(usage?.nodes ?? [], user.name, user)} />,
    },
    {
      name: '',
      class: 'actions',
      render: ({ name }) => (
        <ActionButton
          class="danger"
          action={action}
          question={`Delete ${name} and all its tokens?`}
          work={() => change('DELETE', pathOf('users', name))}
        >
          Delete
        </ActionButton>
      ),
    },
  ];
  return (
    <>
      <h2>Users</h2>
      {auth.users.length > 0 && <Records columns={columns} rows={auth.users} identify={({ name }) => name} />}
      <ChangeForm subject="user" button="Save" action={action} send={(field) => saveUser(auth, field)}>
        <Field label="User" name="name" required />
        <Field label="Roles" name="roles" placeholder="app, admin" />
      </ChangeForm>
    </>
  );
}

type Token = AuthResponse['users'][number]['tokens'][number] & { readonly user: string };

const TOKEN_COLUMNS: readonly Column<Token>[] = [
  { name: 'User', render: ({ user }) => user },
  {
    name: 'Label',
    render: ({ label }) => (label === undefined ? <span class="muted">none</span> : <Escaped text={label} />),
  },
  { name: 'Id', render: ({ id }) => <code>{id}</code> },
  { name: 'Created', render: ({ created }) => <time dateTime={created}>{dateTime(created)}</time> },
];

function Tokens({ auth, action }: SectionProps) {
  const showToken = useContext(ShowTokenContext);
  const owner = useRights().name;
  const tokens = auth.users.flatMap(({ name, tokens: own }) =>
    own.map((token) => ({ ...token, user: name })),
  );
  const create = async (field: FieldReader): Promise<string> => {
    const [user, label] = [field('user'), field('label').trim()];
    const query = label === '' ? {} : { label };
    const { token } = await call<TokenResponse>(`${pathOf('users', user)}/tokens`, { method: 'POST', query });
    showToken({ user, label, token, owner });
    return 'Done.';
  };
  const renderRevoke = ({ user, id, label = id }: Token) => (
    <ActionButton
      class="danger"
      action={action}
      question={`Revoke ${user}'s token ${label}? Clients that use it will be rejected immediately.`}
      work={() => change('DELETE', `${pathOf('users', user)}/tokens/${id}`)}
    >
      Revoke
    </ActionButton>
  );
  return (
    <section aria-label="Tokens">
      <h2>Tokens</h2>
      {tokens.length > 0 && (
        <Records
          columns={[...TOKEN_COLUMNS, { name: '', class: 'actions', render: renderRevoke }]}
          rows={tokens}
          identify={({ user, id }) => `${user} ${id}`}
        />
      )}
      <ChangeForm subject="label" button="New token" action={action} send={create}>
        <label>
          User
          <select name="user">
            {auth.users.map(({ name }) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
        <Field label="Label" name="label" placeholder="what it is for" maxLength={TOKEN_LABEL_LENGTH_MAX} />
      </ChangeForm>
    </section>
  );
}

function Roles({ auth, action }: SectionProps) {
  const prefixes = new Set(auth.roles.flatMap(({ rules }) => rules.map(({ prefix }) => prefix)));
  return (
    <>
      <h2>Roles</h2>
      <p class="muted">The longest matching prefix wins. The admin role has full access.</p>
      <Table head={['Role', 'Right', 'Key prefix', '']}>
        {auth.roles.flatMap(({ name, rules }) =>
          rules.map(({ prefix, right }) => (
            <tr key={`${name} ${prefix}`}>
              <td>{name}</td>
              <td>{right}</td>
              <td>{prefix === '' ? '(every key)' : <Escaped text={prefix} />}</td>
              <td class="number">
                <ActionButton
                  class="danger"
                  action={action}
                  question={`Remove the rule ${describeRule({ prefix, right })} from ${name}?`}
                  work={() => change('PUT', pathOf('roles', name), { revoke: [prefix] })}
                >
                  Remove
                </ActionButton>
              </td>
            </tr>
          )),
        )}
        {auth.roles.flatMap(({ name, ranges = [] }) =>
          ranges.map((rule) => (
            <tr key={`${name} ${describeKeys(rule)}`}>
              <td>{name}</td>
              <td>{rule.right}</td>
              <td>
                <Escaped text={describeKeys(rule)} />
              </td>
              <td class="muted">granted through the etcd API</td>
            </tr>
          )),
        )}
        {auth.roles
          .filter(({ rules }) => rules.length === 0)
          .map((role) => (
            <RoleWithoutRules key={role.name} role={role} action={action} />
          ))}
      </Table>
      {[...prefixes].map((prefix) => (
        <WildcardNotice key={prefix} prefix={prefix} />
      ))}
      <ChangeForm subject="rule" button="Add" action={action} send={(field) => addRule(auth, field)}>
        <Field label="Role" name="name" required />
        <label>
          Right
          <select name="right">
            <option>read</option>
            <option>write</option>
            <option>deny</option>
          </select>
        </label>
        <Field label="Prefix" name="prefix" placeholder="app/" />
      </ChangeForm>
    </>
  );
}

interface RoleProps {
  readonly role: AuthResponse['roles'][number];
  readonly action: Action;
}

function RoleWithoutRules({ role: { name, ranges = [] }, action }: RoleProps) {
  return (
    <tr>
      <td>{name}</td>
      <td class="muted" colSpan={2}>
        {ranges.length === 0 ? 'no rules' : 'no other rules'}
      </td>
      <td class="number">
        <ActionButton
          class="danger"
          action={action}
          question={`Delete the role ${name}?`}
          work={() => change('DELETE', pathOf('roles', name))}
        >
          Delete
        </ActionButton>
      </td>
    </tr>
  );
}

interface FormProps {
  /** What is entered in it. */
  readonly subject: string;
  readonly button: string;
  readonly action: Action;
  readonly send: (field: FieldReader) => Promise<string>;
  readonly children: ComponentChildren;
}

/** A form that is cleared after a successful change. */
function ChangeForm({ subject, button, action, send, children }: FormProps) {
  const submit = submitTo((field, form) =>
    action.run(async () => {
      const message = await send(field);
      if (message !== UNCHANGED) form.reset();
      return message;
    }),
  );
  return (
    <form class="fields" onSubmit={submit} data-unsaved={`the ${subject} you entered`}>
      {children}
      <button type="submit" disabled={action.isBusy}>
        {button}
      </button>
    </form>
  );
}
