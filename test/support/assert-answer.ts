import { createRequire } from 'node:module';
import { Ajv2020 } from 'ajv/dist/2020.js';
import type { AnswerName } from '../../api/types/answers.js';

/**
 * The published schemas allow the fields and values of later releases. Returns a copy that allows
 * only the documented ones.
 */
export function closeSchemas<T>(published: T): T {
  return JSON.parse(JSON.stringify(published), (_, part: Record<string, unknown> | null) => {
    if (part?.['x-extensible-enum'] !== undefined) return { enum: part['x-extensible-enum'], ...part };
    return part?.['type'] === 'object' ? { additionalProperties: false, ...part } : part;
  }) as T;
}

const schemas = closeSchemas(createRequire(import.meta.url)('#answer-schemas') as Record<AnswerName, object>);
const ajv = new Ajv2020({ strict: false, validateFormats: false, validateSchema: false });

/** Throws unless the body has the schema that the OpenAPI document gives this answer. */
export function assertAnswer(name: AnswerName, body: unknown): void {
  if (!ajv.validate(schemas[name], body)) throw new Error(`${name}: ${ajv.errorsText()}`);
}
