/**
 * A buffer that is reused, one caller at a time. Allocating one for each batch and each encrypted
 * page makes V8 run full garbage collections twice as often.
 */

export type ReusedMemory = (bytes: number) => Buffer;

/**
 * Each call returns the same memory, so the previous result must not be in use any more.
 * @param bytesMax larger requests get a buffer of their own
 */
export function reusedMemory(bytesMax = 8 * 1024 * 1024): ReusedMemory {
  let buffer = Buffer.alloc(0);
  return (bytes) => {
    if (bytes > bytesMax) return Buffer.allocUnsafeSlow(bytes);
    if (bytes > buffer.length) buffer = Buffer.allocUnsafeSlow(2 ** Math.ceil(Math.log2(bytes)));
    return buffer.subarray(0, bytes);
  };
}
