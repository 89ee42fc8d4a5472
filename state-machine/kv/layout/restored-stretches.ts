import { BYTE_ORDER } from '../key-order.js';
import { KEY_ROWS, isKeyRow, type Row } from '../rows.js';
import { FORMAT_ROW, decodeFormat, supports } from '../state-format.js';
import { encodeUsage, stretchRow } from './stretch-rows.js';
import { StretchCutter } from './stretches.js';

type RowWithRecord = readonly [row: Row, record: Buffer];

/**
 * Cuts the keys of a backup into stretches while they are restored. Otherwise the first count would
 * read them all again.
 */
export class RestoredStretches {
  // A backup's format row comes after its keys, so the order isn't known yet. Byte order is safe to
  // assume, since every format that stores stretches uses it.
  readonly #cutter = new StretchCutter(KEY_ROWS, BYTE_ORDER);
  #format = decodeFormat(undefined);

  /** Must see every row, in the order of the backup. */
  add(pair: RowWithRecord): void {
    const [row, record] = pair;
    if (isKeyRow(row)) this.#cutter.add(pair);
    else if (row === FORMAT_ROW) this.#format = decodeFormat(record);
  }

  listRows(): RowWithRecord[] {
    const stretches = this.#cutter.finish();
    // A single stretch needs no row.
    if (stretches.length === 1 || !supports(this.#format, 'stretchRows')) return [];
    return stretches.map((stretch) => [stretchRow(stretch.gte), encodeUsage(stretch)]);
  }
}
