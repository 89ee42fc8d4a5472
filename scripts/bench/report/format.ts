/** Formats numbers, and the Markdown that all reports share. */

/** Where and when results were measured. */
export interface Origin {
  readonly machine: string;
  /** As typed. */
  readonly command: string;
  /** ISO 8601. */
  readonly date: string;
}

/** Rounded, with thousands separators. */
export const integer = (value: number): string => Math.round(value).toLocaleString('en');

export const mebibytes = (bytes: number): string => (bytes / 2 ** 20).toFixed(0);

/** @param share 0 to 1; undefined if it is unknown */
export const percent = (share: number | undefined): string =>
  share === undefined ? '?' : `${(100 * share).toFixed(0)} %`;

export const tableRow = (cells: readonly (string | number)[]): string => `| ${cells.join(' | ')} |`;

export const tableHead = (names: readonly string[]): string[] => [
  tableRow(names),
  tableRow(names.map(() => '---')),
];

/** The first lines of a report. */
export function heading(title: string, { machine, command, date }: Origin): string[] {
  return [title, '', `Written by \`${command}\` on ${date}.`, '', `${machine}.`, ''];
}
