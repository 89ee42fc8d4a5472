/** The reference of the SDK, of `quorumkv/node` and of `quorumkv/testing`, from their types. */

import ts from 'typescript';
import {
  docCommentOf,
  exportsOf,
  membersOf,
  nameOf,
  referencesOf,
  signatureOf,
  type Declaration,
  type Member,
} from './declarations.js';
import { checkLimitTargets, limitsOf } from './limits.js';
import { blocks, code, fence, link, page, table, type Block } from './markdown.js';

const SOURCE = 'the types and doc comments of';

/** Most sections mention these, so the introduction links to them instead. */
const COMMON_TYPES = ['CallOptions', 'Duration', 'KVError'];

/** Libraries and standards define these methods. `STORES.md` says what is special about ours. */
const FOREIGN_INTERFACES = ['AbortSignalLike', 'URLLike', 'RateLimitStore', 'SessionStore'];

export function clientPage(): string {
  const entries = [
    'index',
    'structured',
    'adapters/bullmq',
    'adapters/keyv',
    'adapters/session',
    'adapters/rate-limit',
    'adapters/socket.io',
  ];
  const api = new Api(
    entries.map((name) => `client/${name}.ts`),
    /^(client|api)\//,
  );
  const client = api.take('KVClient');
  const parts = membersOf(client).filter(ts.isPropertyDeclaration);
  const objects = [
    api.describeObject('KVClient', 'kv', client),
    ...parts.map((part) => {
      const name = `kv.${nameOf(part)}`;
      return api.describeObject(code(name), name, api.take(part.type?.getText() ?? ''));
    }),
  ];
  const rest = api.describeRest();
  checkLimitTargets('calls', api.calls);
  return page(
    'SDK reference',
    `${SOURCE} client/`,
    'This page lists everything that `quorumkv-client` exports, also in `/structured`, `/bullmq`, `/keyv`, `/session`, `/socket.io` and `/rate-limit`. ' +
      'The package `quorumkv` exports the same. The [README](README.md) explains it with examples. ' +
      'Most calls take [`CallOptions`](#calloptions), every `Ms` option is a [`Duration`](#duration), and the errors of calls extend [`KVError`](#kverror).',
    api.contents(),
    ...objects,
    ...rest,
  );
}

export function nodePage(): string {
  return page(
    '`quorumkv/node`',
    `${SOURCE} server/embedded/`,
    'This module runs a node inside a Node.js program. [Embedding](../applications/embedding.md) shows how. ' +
      'The node takes the same [settings](settings.md) as a server, ' +
      'and `node.kv` is a client of the [SDK](../../client/REFERENCE.md).',
    ...new Api(['server/embedded/index.ts'], /^server\/embedded\//).describeRest(),
  );
}

export function testingPage(): string {
  return page(
    '`quorumkv/testing`',
    `${SOURCE} apps/testing/`,
    'This module simulates a cluster inside a test. [The guide](../applications/testing-your-application.md) has examples.',
    ...new Api(['apps/testing/index.ts'], /^apps\/testing\/|fault-kinds/).describeRest(),
  );
}

/** The first section whose condition a declaration meets gets it. */
const SECTIONS: readonly (readonly [string, (name: string, declared: Declaration) => boolean])[] = [
  ['Functions and constants', (_, one) => ts.isFunctionDeclaration(one) || ts.isVariableDeclaration(one)],
  ['Errors', (name) => name.includes('Error')],
  ['Options', (name) => name.endsWith('Options')],
  ['Objects', (_, declared) => membersOf(declared).some(isMethod)],
  ['Types', () => true],
];

class Api {
  /** The methods that have been described, such as `kv.get`. */
  readonly calls: string[] = [];
  readonly #names = new Map<Declaration, string>();
  readonly #exported: ReadonlySet<Declaration>;
  /** Of the declarations that have a section of their own. */
  readonly #headings = new Map<Declaration, string>();
  readonly #taken = new Set<Declaration>();

  /** @param files where a type that the entries mention, but don't export, is described too */
  constructor(entries: readonly string[], files: RegExp) {
    for (const entry of entries) for (const [name, one] of exportsOf(entry)) this.#names.set(one, name);
    this.#exported = new Set(this.#names.keys());
    // The loop also visits what it adds.
    for (const declared of this.#names.keys()) {
      for (const one of this.#partsOf(declared).flatMap(referencesOf))
        if (!this.#names.has(one) && files.test(one.getSourceFile().fileName))
          this.#names.set(one, nameOf(one));
    }
  }

  /** What a section shows of a declaration, and may refer to other types. */
  #partsOf(declared: Declaration): readonly ts.Node[] {
    const members = this.#membersOf(declared);
    return members.length > 0 ? members : ts.isClassDeclaration(declared) ? [] : [declared];
  }

  /** Finds a declaration, and leaves it out of `describeRest`. */
  take(name: string): Declaration {
    const declared = [...this.#names].find(([, known]) => known === name)?.[0];
    if (declared === undefined) throw new Error(`${name} is not exported`);
    this.#taken.add(declared);
    return declared;
  }

  contents(): string {
    const objects = [...this.#headings].map(([declared, heading]) => {
      const prefix = heading.startsWith('`') ? heading.slice(1, -1) : 'kv';
      const names = new Set(membersOf(declared).filter(isMethod).map(nameOf));
      const methods = [...names].filter((name) => /^(?!constructor)\w/.test(name));
      return `- ${link(heading)}: ${methods.map((name) => link(code(`${prefix}.${name}`))).join(', ')}`;
    });
    return [...objects, ...SECTIONS.map(([title]) => `- ${link(title)}`)].join('\n');
  }

  /** A section with a heading for each method. */
  describeObject(heading: string, variable: string, declared: Declaration): string {
    this.#headings.set(declared, heading);
    return blocks(`## ${heading}`, describeComment(declared), ...this.#methods(declared, variable, '###'));
  }

  describeRest(): Block[] {
    const rest = [...this.#names]
      .filter(([declared]) => !this.#taken.has(declared))
      .sort(([, a], [, b]) => a.localeCompare(b, 'en'));
    return SECTIONS.map((section) => {
      const own = rest.filter(([one, name]) => SECTIONS.find(([, fits]) => fits(name, one)) === section);
      const described = own.map(([declared, name]) => this.#describe(declared, name));
      return own.length === 0 ? undefined : blocks(`## ${section[0]}`, ...described);
    });
  }

  #describe(declared: Declaration, name: string): string {
    const hasMembers = ts.isClassDeclaration(declared) || ts.isInterfaceDeclaration(declared);
    const heritage = hasMembers ? (declared.heritageClauses ?? []) : [];
    const inherited = this.#findInherited(declared);
    const linked = [...inherited.values()].flat();
    const fields = this.#membersOf(declared)
      .filter(isField)
      .filter((field) => !linked.includes(field));
    const bases = heritage.flatMap(({ types }) => types);
    // The head would only repeat the list of inherited fields, or the introduction.
    const isNamedBelow = (base: ts.Node) =>
      base.getText() === 'KVError' || referencesOf(base).some((one) => inherited.has(one));
    const isAlone = hasMembers
      ? bases.every(isNamedBelow) && declared.typeParameters === undefined
      : this.#membersOf(declared).length > 0;
    return blocks(
      `### ${code(name)}`,
      isAlone ? undefined : fence('ts', headOf(declared, name)),
      describeComment(declared),
      this.#exported.has(declared) ? undefined : 'This type is not exported by name.',
      table(
        ['Field', 'Type', 'Description'],
        fields.map((field) => [code(fieldName(field)), code(fieldType(field)), docCommentOf(field).text]),
      ),
      [...inherited]
        .map(
          ([base, members]) => `- From ${this.#link(base)}: ${members.map(fieldName).map(code).join(', ')}.`,
        )
        .join('\n'),
      this.#seeAlso(
        hasMembers || isAlone ? [...heritage, ...fields] : [declared],
        declared,
        ...inherited.keys(),
      ),
      ...(name.includes('Error') ? [] : this.#describeMethods(declared, name)),
    );
  }

  #describeMethods(declared: Declaration, name: string): string[] {
    if (!FOREIGN_INTERFACES.includes(name)) return this.#methods(declared, name, '####');
    return [`Methods: ${membersOf(declared).filter(isMethod).map(nameOf).map(code).join(', ')}.`];
  }

  /** The inherited fields that the section of another type describes, by that type. */
  #findInherited(declared: Declaration): ReadonlyMap<Declaration, readonly Field[]> {
    const inherited = new Map<Declaration, Field[]>();
    for (const field of this.#membersOf(declared).filter(isField)) {
      const { parent } = field;
      if (parent !== declared && this.#hasSection(parent))
        inherited.set(parent, [...(inherited.get(parent) ?? []), field]);
    }
    return inherited;
  }

  #hasSection(node: ts.Node): node is ts.InterfaceDeclaration {
    return ts.isInterfaceDeclaration(node) && this.#names.has(node);
  }

  /** With those of base interfaces. A class that is not exported can't be constructed. */
  #membersOf(declared: Declaration): readonly Member[] {
    const own = membersOf(declared).filter(
      (member) => !ts.isConstructorDeclaration(member) || this.#exported.has(declared),
    );
    if (ts.isTypeAliasDeclaration(declared) || ts.isVariableDeclaration(declared)) {
      const [target] =
        declared.type && /^\w+$/.test(declared.type.getText()) ? referencesOf(declared.type) : [];
      return target === undefined ? [] : this.#membersOf(target);
    }
    if (!ts.isInterfaceDeclaration(declared)) return own;
    const inherited = (declared.heritageClauses?.[0]?.types ?? []).flatMap((base) => {
      const [parent] = referencesOf(base);
      const members = parent === undefined ? [] : this.#membersOf(parent);
      return members.filter((member) => isInherited(member, base));
    });
    const overridden = own.map(nameOf);
    return [...new Set([...own, ...inherited.filter((member) => !overridden.includes(nameOf(member)))])];
  }

  #methods(declared: Declaration, variable: string, level: string): string[] {
    const methods = this.#membersOf(declared)
      .filter(isMethod)
      .filter(({ parent }) => parent === declared || !this.#hasSection(parent));
    return [...new Set(methods.map(nameOf))].map((name) => {
      const overloads = methods.filter((method) => nameOf(method) === name);
      const member = name.startsWith('[') ? `${variable}${name}` : `${variable}.${name}`;
      const call = name === 'constructor' ? `new ${nameOf(declared)}` : member;
      this.calls.push(call);
      return blocks(
        `${level} ${code(call)}`,
        fence('ts', overloads.map((overload) => signatureOf(overload, call)).join('\n')),
        ...overloads.map(describeComment),
        limitsOf('calls', call),
        this.#seeAlso(overloads, declared),
      );
    });
  }

  #seeAlso(nodes: readonly ts.Node[], ...except: readonly Declaration[]): Block {
    const links = [...new Set(nodes.flatMap(referencesOf))]
      .filter((declared) => this.#names.has(declared) && !except.includes(declared))
      .filter((declared) => !COMMON_TYPES.includes(nameOf(declared)))
      .map((declared) => this.#link(declared));
    return links.length === 0 ? undefined : `See ${links.join(', ')}.`;
  }

  #link(declared: Declaration): string {
    return link(this.#headings.get(declared) ?? code(this.#names.get(declared) ?? nameOf(declared)));
  }
}

/** False for a member that `Omit` or `Pick` leaves out of a base type. */
function isInherited(member: Member, base: ts.ExpressionWithTypeArguments): boolean {
  const utility = base.expression.getText();
  const isListed = base.typeArguments?.[1]?.getText().includes(`'${nameOf(member)}'`) ?? false;
  if (utility === 'Pick') return isListed;
  return utility !== 'Omit' || !isListed;
}

type Method = ts.MethodDeclaration | ts.MethodSignature | ts.ConstructorDeclaration;
type Field = ts.PropertyDeclaration | ts.PropertySignature | ts.GetAccessorDeclaration;

function isMethod(member: Member): member is Method {
  return (
    ts.isMethodDeclaration(member) || ts.isMethodSignature(member) || ts.isConstructorDeclaration(member)
  );
}

function isField(member: Member): member is Field {
  return ts.isPropertyDeclaration(member) || ts.isPropertySignature(member) || ts.isGetAccessor(member);
}

function fieldName(field: Field): string {
  return `${nameOf(field)}${field.questionToken === undefined ? '' : '?'}`;
}

function fieldType(field: Field): string {
  const type = field.type?.getText().replace(/\/\*\*[\s\S]*?\*\/|\breadonly /g, '') ?? '';
  return field.questionToken === undefined ? type : type.replace(/ \| undefined$/, '');
}

/** The signatures that a caller sees. Those of an overloaded function have no body. */
function listOverloads(declared: ts.FunctionDeclaration): readonly ts.FunctionDeclaration[] {
  const overloads = declared
    .getSourceFile()
    .statements.filter(ts.isFunctionDeclaration)
    .filter((one) => one.body === undefined && nameOf(one) === nameOf(declared));
  return overloads.length > 0 ? overloads : [declared];
}

/** A declaration without its members or its body. */
function headOf(declared: Declaration, name: string): string {
  if (ts.isFunctionDeclaration(declared))
    return listOverloads(declared)
      .map((one) => signatureOf(one, name))
      .join('\n');
  if (ts.isVariableDeclaration(declared))
    return `const ${declared.type === undefined ? declared.getText() : `${name}: ${declared.type.getText()}`}`;
  const text = declared
    .getText()
    .replace(/^export /, '')
    .replace(nameOf(declared), name);
  return ts.isTypeAliasDeclaration(declared) ? text : text.slice(0, text.indexOf(' {'));
}

function describeComment(node: ts.Node): string {
  const { text, tags } = docCommentOf(node);
  const items = tags.flatMap((tag) => {
    const [, first = '', rest = ''] = /^\{?(\w+)\}? ([\s\S]*)$/.exec(tag.text) ?? [];
    if (tag.name === 'example') return [];
    if (tag.name === 'deprecated') return `- Deprecated. ${tag.text}`;
    return `- ${tag.name === 'throws' ? 'Fails with ' : ''}${code(first)}: ${rest.replaceAll('\n', ' ')}`;
  });
  const examples = tags.filter((tag) => tag.name === 'example').map((tag) => tag.text);
  return blocks(text, items.join('\n'), ...examples);
}
