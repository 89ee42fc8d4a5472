/** The messages of commander about a wrong command line, which quote what was typed. */

import type { OutputConfiguration } from 'commander';
import { HIDDEN, hideSecrets } from '../../api/secrets.js';

const INVALID_VALUE = /(?<= (?:argument|value) ')[^]*?(?=' (?:is invalid|from env))/;
const UNKNOWN_WORD = /(?<=unknown (?:option|command) ')[^]*(?=')/;
/** A misspelt option may be one for a secret, such as `--tokn=abc`. */
const OPTION_VALUE = /(?<=^--?[\w-]+=)[^]+/;

export function hideSecretsInUsage(message: string): string {
  return message
    .replace(INVALID_VALUE, (value) => hideSecrets(value))
    .replace(UNKNOWN_WORD, (word) => hideSecrets(word.replace(OPTION_VALUE, HIDDEN)));
}

/** For `configureOutput` of a program. */
export const USAGE_OUTPUT: OutputConfiguration = {
  outputError: (message, print) => print(hideSecretsInUsage(message)),
};
