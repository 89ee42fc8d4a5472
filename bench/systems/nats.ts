/**
 * Debian's NATS server with default settings, for comparison: a key-value bucket of JetStream with
 * three replicas. It acknowledges writes before they are synced.
 */

import { spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { z } from 'zod';
import type { NodeAddresses, Product } from './cluster.js';
import { sendOnce, type Protocol, type SocketPeer } from './connection.js';

const COMMAND = 'nats-server';

export const hasNats = (): boolean => spawnSync(COMMAND, ['--version']).error === undefined;

const STREAM = 'KV_bench';
const KEYS = '$KV.bench';
/** The replicas of the bucket; the cluster needs at least as many nodes. */
export const REPLICAS = 3;

const product: Product = {
  name: 'nats',
  command(self, peers, directory) {
    const file = path.join(directory, `${self.id}.conf`);
    const config = {
      server_name: self.id,
      listen: self.http,
      jetstream: { store_dir: path.join(directory, self.id) },
      cluster: { name: 'bench', listen: self.raft, routes: peers.map(({ raft }) => `nats://${raft}`) },
    };
    writeFileSync(file, JSON.stringify(config));
    return [COMMAND, '--config', file];
  },
  /** Creates the bucket unless it exists. */
  async notReady(node) {
    const bucket = { name: STREAM, subjects: [`${KEYS}.>`], max_msgs_per_subject: 1, allow_direct: true };
    const answer = await api(node, 'CREATE', { ...bucket, num_replicas: REPLICAS });
    return 'error' in answer ? answer.error : undefined;
  },
  async leads(node) {
    const answer = await api(node, 'INFO', {});
    return !('error' in answer) && answer.cluster?.leader === node.id;
  },
};

const streamInfo = z.object({
  cluster: z.object({ leader: z.string().optional() }).optional(),
  state: z.object({ last_seq: z.number() }),
});

/** Never rejects. */
async function api(
  node: Pick<NodeAddresses, 'http'>,
  call: 'CREATE' | 'INFO',
  config: object,
): Promise<z.infer<typeof streamInfo> | { readonly error: string }> {
  const request = {
    method: 'PUT',
    path: `$JS.API.STREAM.${call}.${STREAM}`,
    body: JSON.stringify(config),
  } as const;
  try {
    return streamInfo.parse(JSON.parse(await sendOnce(node, protocol(), request)));
  } catch (error) {
    return { error: String(error) };
  }
}

function protocol(): Protocol {
  const inbox = `answers.${randomUUID()}`;
  const publish = (subject: string, body: string): string =>
    `PUB ${subject} ${inbox} ${Buffer.byteLength(body)}\r\n${body}\r\n`;
  return {
    greeting: `CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\nSUB ${inbox} 1\r\n`,
    encode({ method, path: key, body = '' }) {
      if (method === 'GET') return publish(`$JS.API.DIRECT.GET.${STREAM}.${KEYS}.${key}`, '');
      return publish(key.startsWith('$') ? key : `${KEYS}.${key}`, body);
    },
    lengthOf(received) {
      const lineEnd = received.indexOf('\r\n');
      if (lineEnd < 0) return undefined;
      const bytes = /^H?MSG .* (\d+)$/.exec(received.toString('latin1', 0, lineEnd))?.[1];
      return lineEnd + 2 + (bytes === undefined ? 0 : Number(bytes) + 2);
    },
    decode(message) {
      const text = message.toString();
      const line = text.slice(0, text.indexOf('\r\n'));
      if (line.startsWith('-ERR')) throw new Error(`NATS answers with ${line}`);
      if (!/^H?MSG /.test(line)) return undefined;
      const body = text.slice(line.length + 2, -2);
      // Values come with headers, whose first line has a code if there is an error.
      if (line.startsWith('MSG ') ? body.includes('"error":') : !body.startsWith('NATS/1.0\r\n'))
        throw new Error(`NATS answers with ${body}`);
      return line.startsWith('MSG ') ? body : body.slice(body.indexOf('\r\n\r\n') + 4);
    },
  };
}

export const nats: SocketPeer = {
  product,
  protocol,
  async revision(node) {
    const answer = await api(node, 'INFO', {});
    if ('error' in answer)
      throw new Error(`${node.id} does not report its last sequence number: ${answer.error}`);
    return answer.state.last_seq;
  },
};
