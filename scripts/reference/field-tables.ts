/**
 * The tables of fields for a set of JSON bodies. If objects share most of their fields, the least
 * nested one describes them, and the others link to it. So `POST /lock` describes `permits`, and
 * the operation `lock` of a pipeline only names it. A single field that many objects have, such as
 * `session`, is described under "Common fields".
 */

import { isDeepStrictEqual } from 'node:util';
import {
  blocks,
  code,
  findCommonRows,
  link,
  table,
  toAnchor,
  type Block,
  type NamedRow,
} from './markdown.js';
import { alternativesOf, describeSchema, typeOf, type Schema } from './schemas.js';

/** For fewer fields, a link would cost the reader more than it saves. */
const SHARED_FIELDS_MIN = 3;
/** So would a link in the place of a shorter description. */
const COMMON_CHARACTERS_MIN = 90;

interface Field {
  readonly name: string;
  readonly isOptional: boolean;
  /** Its schema in each form of the object that has it. */
  readonly variants: readonly Schema[];
}

interface Row {
  readonly cells: NamedRow;
  /** The object whose rows follow this one. */
  readonly nested?: JsonObject;
}

interface JsonObject {
  readonly heading: string;
  /** Where it is within the table of that heading, such as `jobs[]`; empty at the top. */
  readonly path: string;
  readonly forms: readonly Schema[];
  readonly rows: Row[];
  /** The fields that have a row of their own. */
  readonly described: Field[];
}

export class FieldTables {
  readonly #objects: JsonObject[] = [];
  /** The operations that follow the table of a heading, such as those of a transaction. */
  readonly #operations: { readonly under: string; readonly object: JsonObject }[] = [];
  readonly #common: ReadonlyMap<string, NamedRow>;

  constructor(bodies: readonly (readonly [heading: string, schema: Schema])[]) {
    this.#fillLevels(bodies.map(([heading, schema]) => this.#add(heading, '', listForms([schema]))));
    // Operations come last, so that they link to their routes, and not the other way round.
    for (const { object } of this.#operations) this.#fillLevels([object]);
    const all = this.#objects.flatMap(({ rows }) => rows.map(({ cells }) => cells));
    this.#common = findCommonRows(
      all.filter(([, , meaning = '']) => meaning.length >= COMMON_CHARACTERS_MIN),
    );
  }

  describe(heading: string, firstColumn = 'Field'): Block {
    const object = this.#objects.find((one) => one.heading === heading);
    const rows = listRows(object).map((row) =>
      isDeepStrictEqual(row, this.#common.get(row[0])) ? row.with(-1, `See ${link('Common fields')}.`) : row,
    );
    return table([firstColumn, 'Type', 'Description'], rows);
  }

  describeCommon(firstColumn: string): Block {
    return table([firstColumn, 'Type', 'Description'], [...this.#common.values()]);
  }

  describeOperations(heading: string): string {
    const own = this.#operations.filter(({ under }) => under === heading);
    return blocks(...own.flatMap(({ object }) => [`### ${object.heading}`, this.describe(object.heading)]));
  }

  #add(heading: string, path: string, forms: readonly Schema[]): JsonObject {
    const object = { heading, path, forms, rows: [], described: [] };
    this.#objects.push(object);
    return object;
  }

  #fillLevels(objects: readonly JsonObject[]): void {
    for (const object of objects) this.#fill(object);
    const next = objects.flatMap(({ rows }) => rows.flatMap(({ nested }) => nested ?? []));
    if (next.length > 0) this.#fillLevels(next);
  }

  #fill(object: JsonObject): void {
    const fields = listFields(object.forms);
    const { home, shared = [] } = this.#findShared(fields) ?? {};
    object.described.push(...fields.filter((field) => !shared.includes(field)));
    object.rows.push(...object.described.map((field) => this.#createRow(object, field)));
    if (home === undefined) return;
    const labels = shared.map((field) => formatLabel(object, field)).join(', ');
    const place = home.path === '' ? '' : `${code(home.path)} of `;
    const at = fields.findIndex((field) => shared.includes(field));
    object.rows.splice(at, 0, { cells: [labels, '', `As in ${place}${link(home.heading)}.`] });
  }

  /** The object that already describes most of these fields, if that is more than half of them. */
  #findShared(fields: readonly Field[]): { home: JsonObject; shared: readonly Field[] } | undefined {
    return this.#objects
      .map((home) => ({ home, shared: fields.filter((field) => isDescribedBy(home, field)) }))
      .filter(({ shared }) => shared.length >= SHARED_FIELDS_MIN && shared.length > fields.length / 2)
      .sort((a, b) => b.shared.length - a.shared.length)[0];
  }

  #createRow(object: JsonObject, field: Field): Row {
    const schema = { anyOf: field.variants };
    const items = alternativesOf(schema).flatMap((one) => one.items ?? []);
    const forms = listForms([schema, ...items]);
    const tag = findTag(forms);
    const links = forms.map((form) =>
      tag === undefined ? this.#linkBody(form) : this.#linkOperation(object.heading, form, tag),
    );
    // The forms without a table of their own are merged by the names of their fields.
    const unnamed = forms.filter((_, at) => links[at] === undefined);
    const names = [...new Set(links.map((one) => one ?? 'object'))].join(', ');
    const type = forms.length === 0 ? typeOf(schema) : typeOf(schema).replace('object', names);
    const meanings = new Set(field.variants.map(describeSchema).filter((text) => text !== ''));
    const cells: NamedRow = [formatLabel(object, field), type, [...meanings].join('<br>Or: ')];
    const path = joinPath(object, field) + (items.length > 0 ? '[]' : '');
    return unnamed.length === 0 ? { cells } : { cells, nested: this.#add(object.heading, path, unnamed) };
  }

  #linkBody(form: Schema): string | undefined {
    const body = this.#objects.find((object) => object.path === '' && hasForm(object, form));
    return body && link(body.heading);
  }

  /** Gives the operation a table, unless it has one already. */
  #linkOperation(under: string, form: Schema, tag: string): string {
    const name = code(String(form.properties?.[tag]?.const));
    let operation = this.#operations.find(({ object }) => hasForm(object, form));
    if (operation === undefined) {
      operation = { under, object: this.#add(`${name} in ${under}`, '', [form]) };
      this.#operations.push(operation);
    }
    return `[${name}](#${toAnchor(operation.object.heading)})`;
  }
}

function listForms(schemas: readonly Schema[]): readonly Schema[] {
  return schemas.flatMap(alternativesOf).filter(({ properties }) => properties !== undefined);
}

function listFields(forms: readonly Schema[]): readonly Field[] {
  const names = new Set(forms.flatMap(({ properties = {} }) => Object.keys(properties)));
  return [...names].map((name) => ({
    name,
    isOptional: !forms.every(({ required }) => required?.includes(name)),
    variants: forms.flatMap(({ properties }) => properties?.[name] ?? []),
  }));
}

function listRows(object: JsonObject | undefined): NamedRow[] {
  return object?.rows.flatMap(({ cells, nested }) => [cells, ...listRows(nested)]) ?? [];
}

/** The field whose constant tells several forms apart, such as `op`. */
function findTag(forms: readonly Schema[]): string | undefined {
  if (forms.length < 2) return undefined;
  return Object.keys(forms[0]?.properties ?? {}).find((name) =>
    forms.every(({ properties }) => typeof properties?.[name]?.const === 'string'),
  );
}

function hasForm({ forms }: JsonObject, { properties, required }: Schema): boolean {
  return isDeepStrictEqual(
    forms.map((form) => [form.properties, form.required]),
    [[properties, required]],
  );
}

function isDescribedBy({ described }: JsonObject, { name, variants }: Field): boolean {
  return described.some((other) => other.name === name && isDeepStrictEqual(other.variants, variants));
}

function joinPath({ path }: JsonObject, { name }: Field): string {
  return path === '' ? name : `${path}.${name}`;
}

function formatLabel(object: JsonObject, field: Field): string {
  return code(joinPath(object, field) + (field.isOptional ? '?' : ''));
}
