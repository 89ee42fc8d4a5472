/** The interface for compression. Callers verify its results. */
export interface Codec {
  /** Stored in the file; 0: no compression. */
  readonly id: number;
  /** Undefined if it would not become shorter. */
  compress(block: Buffer): Promise<Buffer | undefined>;
  /**
   * Rejects for invalid data, and if the result would exceed `bytesMax`, before it uses more memory
   * than that.
   */
  decompress(block: Buffer, bytesMax: number): Promise<Buffer>;
}
