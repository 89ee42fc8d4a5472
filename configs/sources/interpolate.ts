/** Replaces `${NAME}` and `${NAME:-default}` in strings of the file. */

import { bad, good, type ParseResult } from '../problem.js';

const REFERENCE = /\$\$\{|\$\{([^}]*)\}?/g;
const INSIDE = /^([A-Za-z_][A-Za-z0-9_]*)(:-([\s\S]*))?$/;

/**
 * Replaces references. As in a shell, the default also applies to empty variables. `$${` is a
 * literal `${`. Values of variables are not searched for references.
 */
export function interpolate(text: string, env: NodeJS.ProcessEnv): ParseResult<string> {
  let problem: string | undefined;
  const value = text.replace(REFERENCE, (reference, inside: string | undefined) => {
    if (inside === undefined) return '${';
    const match = reference.endsWith('}') ? INSIDE.exec(inside) : null;
    if (match === null) {
      // The text is not shown, since a default may be a secret.
      problem ??=
        'has a ${ that does not start a valid reference; use ${NAME} or ${NAME:-default}, or $${ for a literal ${';
      return '';
    }
    const [, name = '', withDefault, fallback = ''] = match;
    const found = Object.hasOwn(env, name) ? env[name] : undefined;
    if (withDefault !== undefined) return found === undefined || found === '' ? fallback : found;
    if (found === undefined) {
      problem ??= `the environment variable ${name} is not set; set it, or add a default: \${${name}:-default}`;
    }
    return found ?? '';
  });
  return problem === undefined ? good(value) : bad(problem);
}

/** The names of the variables that a text refers to. */
export function findReferences(text: string): string[] {
  return [...text.matchAll(REFERENCE)].flatMap(([, inside = '']) => INSIDE.exec(inside)?.[1] ?? []);
}

/** Escapes text so that {@link interpolate} does not change it. */
export function escapeReferences(text: string): string {
  // A function, since `$$` in a replacement string would become one `$`.
  return text.replaceAll('${', () => '$${');
}
