/**
 * Compares output with what a page shows. `…` stands for any text, and for any lines if it is a
 * line of its own. Revisions, the widths of columns and empty lines may differ.
 */

/** With `varies`, every number may differ. */
export function matchesAll(shown: readonly string[], output: string, varies: boolean): boolean {
  const lines = normalize(shown).map((line) => (line === '…' ? '(?:.*\n)*' : `${toPattern(line, varies)}\n`));
  const printed = normalize(output.split('\n')).map((line) => `${line}\n`);
  return new RegExp(`^${lines.join('')}$`).test(printed.join(''));
}

/** Whether each shown line occurs, in any order and among others, as in the output of servers. */
export function matchesSome(shown: readonly string[], output: string, varies: boolean): boolean {
  const printed = normalize(output.split('\n')).join('\n');
  return normalize(shown).every((line) => new RegExp(`^${toPattern(line, varies)}$`, 'm').test(printed));
}

function normalize(lines: readonly string[]): string[] {
  return lines.map((line) => line.replace(/\s+/g, ' ').replace(/─+/g, '─').trim()).filter(Boolean);
}

function toPattern(line: string, varies: boolean): string {
  return line
    .replace(/[.*+?^${}()|[\]\\]/g, '\\$&')
    .replace(varies ? /\d+/g : /(?<=revision(?:":"| ))\d+/g, '\\d+')
    .replaceAll('…', '.*');
}
