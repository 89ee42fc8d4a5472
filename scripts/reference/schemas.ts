/** Reads JSON Schemas, and puts their types and descriptions into Markdown. */

import { ERRORS } from '../../api/errors.js';
import { blocks, code, link, sentence } from './markdown.js';

/** The parts of JSON Schema that the reference shows. */
export interface Schema {
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly const?: unknown;
  readonly default?: unknown;
  readonly enum?: readonly unknown[];
  readonly 'x-extensible-enum'?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
}

export function alternativesOf(schema: Schema): readonly Schema[] {
  return (schema.anyOf ?? schema.oneOf)?.flatMap(alternativesOf) ?? [schema];
}

function valuesOf(schema: Schema | undefined): readonly unknown[] | undefined {
  return schema?.const === undefined ? (schema?.enum ?? schema?.['x-extensible-enum']) : [schema.const];
}

export function typeOf(schema: Schema): string {
  const types = alternativesOf(schema).flatMap((one) => {
    const values = valuesOf(one);
    // A flag in a query is true without a value.
    if (values?.includes('')) return 'boolean';
    if (values?.length === Object.keys(ERRORS).length) return `one of the ${link('Error codes')}`;
    if (values !== undefined) return values.map((value) => code(JSON.stringify(value)));
    return one.items === undefined ? (one.type ?? 'any') : `array of ${typeOf(one.items)}`;
  });
  return [...new Set(types)].join(', ');
}

export function describeSchema(schema: Schema): string {
  const initial =
    schema.default === undefined ? undefined : `Default: ${code(JSON.stringify(schema.default))}.`;
  return blocks(sentence(schema.description ?? ''), initial);
}
