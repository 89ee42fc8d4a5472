/** Header fields in frames (RFC 9113 §4.3). `hpack/` does the compression. */

import type { IncomingHttpHeaders } from 'node:http';
import { unshare } from '../../../../../raft/unshare.js';
import { BUFFER_OVERHEAD_BYTES } from '../../../../common/memory-budget.js';
import { HEADER_LIST_BYTES_MAX } from '../http2.js';
import { ConnectionError, FLAG, FRAME_HEADER_BYTES, TYPE, extractContent, type Frame } from './frames.js';
import { Decoder } from './hpack/decoder.js';
import { measureField } from './hpack/table.js';

/** The frames of one block, with their headers: a run of empty ones must end, too. */
export const BLOCK_BYTES_MAX = 4 * HEADER_LIST_BYTES_MAX;

export interface FieldBlock {
  readonly streamId: number;
  readonly endsStream: boolean;
  /** Undefined if there are more than `HEADER_LIST_BYTES_MAX`. */
  readonly headers: IncomingHttpHeaders | undefined;
}

interface IncompleteBlock extends Pick<Frame, 'streamId' | 'flags'> {
  /** Copies, or each could keep a whole chunk in memory. */
  readonly fragments: Buffer[];
  byteCount: number;
}

/** Joins HEADERS with its CONTINUATION frames, and decodes them. One for each connection. */
export class FieldBlockReader {
  readonly #decoder = new Decoder();
  #incomplete: IncompleteBlock | undefined;

  /** Whether the next frame must continue a block (§6.10). */
  get isIncomplete(): boolean {
    return this.#incomplete !== undefined;
  }

  /** The memory of an incomplete block. */
  get heldBytes(): number {
    const block = this.#incomplete;
    return block === undefined ? 0 : block.byteCount + block.fragments.length * BUFFER_OVERHEAD_BYTES;
  }

  /** Returns the block that this frame completes, if any. Throws `ConnectionError`. */
  read(frame: Frame): FieldBlock | undefined {
    const isLast = (frame.flags & FLAG.END_HEADERS) !== 0;
    const block = this.#incomplete;
    if (block === undefined && frame.type === TYPE.HEADERS) {
      const fragment = extractContent(frame);
      const { streamId, flags } = frame;
      if (isLast) return this.#decode(streamId, flags, fragment);
      this.#incomplete = { streamId, flags, fragments: [unshare(fragment)], byteCount: fragment.length };
      return undefined;
    }
    if (frame.type !== TYPE.CONTINUATION || frame.streamId !== block?.streamId)
      throw new ConnectionError('PROTOCOL_ERROR', 'the frames of a field block must be contiguous');
    block.fragments.push(unshare(frame.payload));
    block.byteCount += FRAME_HEADER_BYTES + frame.payload.length;
    if (block.byteCount > BLOCK_BYTES_MAX)
      throw new ConnectionError('ENHANCE_YOUR_CALM', `a field block has more than ${BLOCK_BYTES_MAX} bytes`);
    if (!isLast) return undefined;
    this.#incomplete = undefined;
    return this.#decode(block.streamId, block.flags, Buffer.concat(block.fragments));
  }

  /** Even a list that is too long is decoded to its end, since it changes the dynamic table. */
  #decode(streamId: number, flags: number, bytes: Buffer): FieldBlock {
    const headers: IncomingHttpHeaders = {};
    let listBytes = 0;
    this.#decoder.decode(bytes, (field) => {
      listBytes += measureField(field);
      if (listBytes <= HEADER_LIST_BYTES_MAX) headers[field[0]] ??= field[1];
    });
    const endsStream = (flags & FLAG.END_STREAM) !== 0;
    return { streamId, endsStream, headers: listBytes > HEADER_LIST_BYTES_MAX ? undefined : headers };
  }
}
