/// <reference lib="esnext.disposable" preserve="true" />

/** The public type of `kv.register`. */

import type { KVError } from './errors.js';
import type { CallOptions } from './options.js';

/** A key that the client keeps present until it is closed or disposed. */
export interface Registration<V = string> extends AsyncDisposable {
  readonly key: string;
  /** False while the client can't confirm that the key is present and belongs to it. */
  readonly isRegistered: boolean;
  /** Why `isRegistered` is false. Undefined while it is true, and after `close`. */
  readonly error: KVError | undefined;
  /**
   * Calls the listener when the registration is lost or restored, and returns a function that
   * removes it. Without a listener, each loss emits a process warning.
   */
  onChange(listener: (isRegistered: boolean) => void): () => void;
  /**
   * Changes the value. If the cluster refuses it, the old value stays registered. If this call
   * fails in an outage, the value is written afterwards.
   *
   * @throws {ConflictError} another client has taken over the key.
   */
  update(value: V, options?: CallOptions): Promise<void>;
  /**
   * Deletes the key, unless another client has taken it over. An outage doesn't make it reject:
   * the client then deletes the key in the background.
   */
  close(options?: CallOptions): Promise<void>;
}
