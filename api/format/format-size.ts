import prettyBytes from 'pretty-bytes';

/** A size for people, rounded to three digits: `950 B`, `1.5 KiB`, `228 MiB`. */
export function formatSize(bytes: number): string {
  return Number.isFinite(bytes) ? prettyBytes(Math.round(bytes), { binary: true }) : `${bytes} B`;
}
