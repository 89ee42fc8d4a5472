/** Chooses a unit that keeps at least two digits, so that a small limit does not become "0 MiB". */
export function formatSize(bytes: number): string {
  if (bytes < 10 * 1024) return `${bytes} B`;
  return bytes < 10 * 1024 ** 2 ? `${Math.round(bytes / 1024)} KiB` : `${Math.round(bytes / 1024 ** 2)} MiB`;
}
