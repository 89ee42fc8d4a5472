/**
 * Why a node can't start, or has ended.
 * - `config`: a setting is invalid, an address is taken, or no storage engine loads.
 * - `data-directory`: the directory is in use, damaged, or belongs to another node.
 * - `disk`: the disk has failed or is full. Start the node again.
 * - `removed`: the cluster has removed this member.
 * - `stopped`: `stop()` was called before the node was ready.
 * - `bug`: anything else, such as a broken invariant.
 */
export type NodeErrorCode = 'config' | 'data-directory' | 'disk' | 'removed' | 'stopped' | 'bug';

export class NodeError extends Error {
  override readonly name = 'NodeError';
  readonly code: NodeErrorCode;

  constructor(code: NodeErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}
