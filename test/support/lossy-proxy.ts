import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PATHS } from '../../api/paths.js';
import type { Scope } from './shared-fixture.js';

export interface LossyProxy {
  readonly address: string;
  /** Drops the next answer for this path, once `meanwhile` has run after the node gave it. */
  loseAnswer(path: string, meanwhile: () => Promise<unknown>): void;
}

/** A proxy in front of a node. It hides the members, so that its clients can't bypass it. */
export async function startLossyProxy(scope: Scope, node: string): Promise<LossyProxy> {
  const losses = new Map<string, () => Promise<unknown>>();
  const server = createServer((incoming, response) => {
    const { method, url = '', headers } = incoming;
    const [path = ''] = url.split('?');
    if (path === PATHS.members) return void response.end('{"members":[]}');
    const meanwhile = losses.get(path);
    losses.delete(path);
    const outgoing = request(`http://${node}${url}`, { method, headers }, (answer) => {
      delete answer.headers['kv-leader'];
      if (meanwhile === undefined) answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
      else answer.resume().once('end', () => void meanwhile().finally(() => response.destroy()));
    });
    incoming.pipe(outgoing.on('error', () => response.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  scope.teardown(() => server.close().closeAllConnections());
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    loseAnswer: (path, meanwhile) => void losses.set(path, meanwhile),
  };
}
