/** The table files that a database needs, as LevelDB and RocksDB report them. */

export interface TableFile {
  readonly name: string;
  readonly bytes: number;
}

/** Parses the property `sstables`, whose lines are ` number:size[keys]`. Keys are escaped. */
export function parseTableList(text: string, extension: 'ldb' | 'sst'): readonly TableFile[] {
  return [...text.matchAll(/^ (\d+):(\d+)\[/gm)].map(([, number = '', bytes]) => ({
    name: `${number.padStart(6, '0')}.${extension}`,
    bytes: Number(bytes),
  }));
}
