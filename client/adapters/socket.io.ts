/** An adapter for Socket.IO: its servers reach each other by `publish` and `subscribe`. */

import type { Adapter } from 'socket.io-adapter';
import type { KVClient } from '../client.js';
import { codecs } from '../codec.js';
import { invalidArgument, messageOf } from '../errors.js';
import type { Duration } from '../options.js';
import { checkDuration, checkFunction, checkKnownOptions } from '../settings.js';
import { checkClient, openNamespace } from './check-client.js';
import { NamespaceAdapter, type SocketNamespace } from './socket.io/namespace-adapter.js';
import { ServerLink } from './socket.io/server-link.js';

export interface SocketIoAdapterOptions {
  /** The key prefix. Use a different prefix for each application. Default: `socket.io/`. */
  prefix?: string | undefined;
  /**
   * A server is considered down if it doesn't renew its lease for twice this long. Default: 2 s.
   */
  heartbeatMs?: Duration | undefined;
  /** Called for errors that may cause lost messages. Default: emits a process warning. */
  onError?: ((error: unknown) => void) | undefined;
}

/** Creates the adapter for `new Server({ adapter })`. */
export function createAdapter<V>(kv: KVClient<V>, options: SocketIoAdapterOptions = {}): typeof Adapter {
  checkClient(kv);
  checkKnownOptions(options, ['prefix', 'heartbeatMs', 'onError'], '');
  const { prefix = 'socket.io/', onError = warn } = options;
  checkFunction('onError', onError);
  const heartbeatMs =
    options.heartbeatMs === undefined ? undefined : checkDuration('heartbeatMs', options.heartbeatMs, 0);
  const settings = { kv: openNamespace(kv, prefix, { codec: codecs.bytes }), heartbeatMs, onError };
  const links = new WeakMap<object, ServerLink>();
  return class extends NamespaceAdapter {
    /** It starts here, since Socket.IO calls `init` only from 4.8.2 on. */
    constructor(namespace: SocketNamespace) {
      checkServer(namespace);
      let link = links.get(namespace.server);
      if (link === undefined || link.isClosed) links.set(namespace.server, (link = new ServerLink(settings)));
      super(namespace, link);
    }
  };
}

function checkServer(namespace: SocketNamespace): void {
  // Socket.IO does not tell its version. This method came with 4.6.0.
  if (!('serverSideEmitWithAck' in namespace))
    throw invalidArgument('adapter', 'the quorumkv adapter needs Socket.IO 4.6 or later; upgrade socket.io');
  const { _opts: serverOptions } = namespace.server;
  // Both are private. Without the first, state recovery would be accepted, and recover nothing.
  if (serverOptions === undefined || typeof namespace._onServerSideEmit !== 'function')
    throw invalidArgument(
      'adapter',
      'the quorumkv adapter does not support this version of Socket.IO; install socket.io@4.8, or upgrade quorumkv',
    );
  if (serverOptions.connectionStateRecovery)
    throw invalidArgument(
      'connectionStateRecovery',
      'the quorumkv adapter does not support connectionStateRecovery; remove that option',
    );
}

function warn(error: unknown): void {
  process.emitWarning(`Socket.IO may have lost a message between its servers: ${messageOf(error)}`);
}
