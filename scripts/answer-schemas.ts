/**
 * A step of the build: writes the JSON Schemas of `api/types/answers.ts` for the OpenAPI document.
 * The first paragraph of a field's doc comment is its description. A `number` is an integer from 0
 * on, and a union of objects is one object with optional fields, unless a tag says otherwise.
 *
 * The schemas are open, so that a generated client accepts the fields and values of later releases.
 */

import { writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import * as generator from 'ts-json-schema-generator';
import ts from 'typescript';
import { z } from 'zod';
import { RUN_OPTIONS, RUN_OPTION_NAMES } from '../api/job-options.js';

const integer = { type: 'integer', format: 'int64', minimum: 0, maximum: Number.MAX_SAFE_INTEGER };
const { pattern: DATE_TIME } = z.toJSONSchema(z.iso.datetime());

/** The tags that give a number or a string its schema, such as `@float`. */
const FORMATS = {
  float: { type: 'number' },
  signed: { ...integer, minimum: Number.MIN_SAFE_INTEGER },
  key: { type: 'string', minLength: 1 },
  revision: { type: 'string', pattern: '^(0|[1-9][0-9]*)$' },
  base64: { type: 'string', contentEncoding: 'base64' },
  dateTime: { type: 'string', format: 'date-time', pattern: DATE_TIME },
};

interface Schema {
  readonly $ref?: string;
  readonly anyOf?: readonly Schema[];
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  /** The values so far. Unlike `enum`, it doesn't make validators and clients reject others. */
  readonly 'x-extensible-enum'?: readonly unknown[];
  readonly additionalProperties?: object;
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  /** `@pattern` takes a regular expression. */
  readonly pattern?: string;
  /** `@open`: even the tests allow further fields in this object, or values in this union. */
  readonly open?: unknown;
  /** `@alternatives`: the members of this union stay separate objects. */
  readonly alternatives?: unknown;
}

/** Returns a schema that has the answers as its properties. */
function generate(): Schema & { readonly definitions?: Readonly<Record<string, Schema>> } {
  const extraTags = [...Object.keys(FORMATS), 'open', 'alternatives'];
  const config = { ...generator.DEFAULT_CONFIG, extraTags, topRef: false, sortProps: false };
  const options = { strict: true, module: ts.ModuleKind.NodeNext, lib: ['lib.es5.d.ts'], types: [] };
  const program = ts.createProgram(['api/types/answers.ts'], options);
  // The library can't resolve `keyof typeof ERRORS`, so the compiler does.
  const keysOfValue: generator.SubNodeParser = {
    supportsNode: (node) => ts.isTypeOperatorNode(node) && ts.isTypeQueryNode(node.type),
    createType(node) {
      const { types } = program.getTypeChecker().getTypeAtLocation(node) as ts.UnionType;
      const names = types.filter((type) => type.isStringLiteral()).map(({ value }) => value);
      return new generator.UnionType(names.map((name) => new generator.LiteralType(name)));
    },
  };
  const parser = generator.createParser(program, config, (chain) => chain.addNodeParser(keysOfValue));
  const formatter = generator.createFormatter(config);
  return new generator.SchemaGenerator(program, parser, formatter, config).createSchema(
    'AnswerTypes',
  ) as Schema;
}

const { properties: answers = {}, definitions = {} } = generate();

function resolve({ $ref, ...own }: Schema): Schema {
  if ($ref === undefined) return own;
  return resolve({ ...definitions[decodeURIComponent($ref.replace('#/definitions/', ''))], ...own });
}

/** The members of a union, each with one `type`, and with the tags of the union. */
function listForms(schema: Schema): Schema[] {
  const { anyOf, ...own } = resolve(schema);
  if (anyOf !== undefined) return anyOf.flatMap((member) => listForms({ ...member, ...own }));
  return [own.type ?? []].flat().map((type) => ({ ...own, type }));
}

function listAlternatives(schema: Schema): Schema[] {
  const { anyOf, alternatives } = resolve(schema);
  return alternatives === undefined ? [schema] : (anyOf ?? []).flatMap(listAlternatives);
}

/** One schema that allows what any of these does. */
function merge(schemas: readonly Schema[]): Schema {
  const forms = schemas.flatMap(listForms);
  const types = [...new Set(forms.map(({ type }) => String(type)))];
  const members = schemas.some((one) => resolve(one).alternatives !== undefined)
    ? schemas.flatMap(listAlternatives).map((one) => merge([one]))
    : types.map((type) =>
        mergeForms(
          type,
          forms.filter((form) => form.type === type),
        ),
      );
  const anyOf = members.filter(
    (one, at) => members.findIndex((other) => isDeepStrictEqual(one, other)) === at,
  );
  if (anyOf.length === 1) return { ...anyOf[0] };
  return anyOf.every((one) => Object.keys(one).length === 1) ? { type: types } : { anyOf };
}

function mergeForms(type: string, forms: readonly Schema[]): Schema {
  const isOpen = forms.some(({ open }) => open !== undefined);
  if (type === 'null') return { type };
  if (type === 'array') return { type, items: merge(forms.flatMap(({ items }) => items ?? [])) };
  if (type === 'object') return { ...mergeObjects(forms), ...(isOpen && { additionalProperties: {} }) };
  const format = Object.entries(FORMATS).find(([tag]) => forms.some((form) => tag in form))?.[1];
  const allowed = forms.flatMap((form) => form.enum ?? [form.const]).filter((value) => value !== null);
  const values = [...new Set(allowed)];
  if (!isOpen && !values.includes(undefined)) {
    if (type === 'string') return { type, 'x-extensible-enum': values };
    return values.length === 1 ? { type, const: values[0] } : { type, enum: values };
  }
  const { pattern } = forms[0] ?? {};
  return format ?? (type === 'number' ? integer : { type, ...(pattern !== undefined && { pattern }) });
}

function mergeObjects(forms: readonly Schema[]): Schema {
  const names = [...new Set(forms.flatMap(({ properties = {} }) => Object.keys(properties)))];
  const required = names.filter((name) => forms.every((form) => form.required?.includes(name)));
  // The library lists the fields of an intersection in no useful order.
  const rank = (name: string): number => (required.includes(name) ? 0 : name.startsWith('value') ? 2 : 1);
  names.sort((one, other) => rank(one) - rank(other));
  // These come from a table, and so have no doc comments.
  const isJob = RUN_OPTION_NAMES.every((name) => names.includes(name));
  const options: Readonly<Record<string, Schema>> = isJob ? RUN_OPTIONS : {};
  const fields = names.map((name) => {
    const variants = forms.flatMap(({ properties }) => properties?.[name] ?? []);
    const comment = [options[name], ...variants].find((one) => one?.description !== undefined)?.description;
    const description = comment?.split('\n\n')[0]?.replace(/\.$/, '');
    return [name, { ...merge(variants), ...(description !== undefined && { description }) }] as const;
  });
  return { type: 'object', properties: Object.fromEntries(fields), ...(required.length > 0 && { required }) };
}

const schemas = Object.entries(answers).map(([name, schema]) => [name, merge([schema])]);
writeFileSync('dist/answer-schemas.json', JSON.stringify(Object.fromEntries(schemas)));
