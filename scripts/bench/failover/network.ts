/**
 * A trial's network: each node has a namespace, and the client uses the trial's own. All packets
 * pass through a router, which can delay or drop them without telling the sender.
 */

import { execFileSync } from 'node:child_process';
import type { NodeAddresses } from '../../launcher/cluster.js';
import { BAD_LINK } from './tools.js';

const ROUTER = 'router';
const RELAY = 'relay';
const RELAY_TABLE = 100;

/** From the range that RFC 2544 reserves for benchmarks. */
const subnet = (index: number): string => `198.18.${index}`;

export const CLIENT_IP = `${subnet(0)}.2`;
export const ANY_IP = 'all';

export const getIp = ({ http }: NodeAddresses): string => new URL(`http://${http}`).hostname;

function runIp(commands: readonly string[], namespace?: string): void {
  const args = [...(namespace === undefined ? [] : ['-netns', namespace]), '-batch', '-'];
  execFileSync('ip', args, { input: commands.join('\n'), stdio: 'pipe' });
}

function runOnRouter(command: readonly string[]): void {
  execFileSync('ip', ['netns', 'exec', ROUTER, ...command], { stdio: 'pipe' });
}

function connectToRouter(index: number, namespace?: string): void {
  const port = `port${index}`;
  runIp(
    [
      'link set lo up',
      `link add eth0 up type veth peer name ${port} netns ${ROUTER}`,
      `address add ${subnet(index)}.2/24 dev eth0`,
      `route add default via ${subnet(index)}.1`,
    ],
    namespace,
  );
  runIp([`address add ${subnet(index)}.1/24 dev ${port}`, `link set ${port} up`], ROUTER);
}

/** Each node's namespace is named after its id. */
export function createNetwork(size: number): NodeAddresses[] {
  runIp([`netns add ${ROUTER}`]);
  runOnRouter(['sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward']);
  connectToRouter(0);
  return Array.from({ length: size }, (_, at) => {
    const index = at + 1;
    const id = `node${index}`;
    const ip = `${subnet(index)}.2`;
    runIp([`netns add ${id}`]);
    connectToRouter(index, id);
    return { id, http: `${ip}:8080`, rpc: `${ip}:8081`, raft: `${ip}:8082` };
  });
}

function dropPackets(selectors: readonly string[]): void {
  runIp(
    selectors.map((selector) => `rule add ${selector} blackhole`),
    ROUTER,
  );
}

export function cutLink(ip: string, otherIp: string): void {
  dropPackets([`from ${ip} to ${otherIp}`, `from ${otherIp} to ${ip}`]);
}

/** Routes all packets from and to `ip` through bad-link.c. A network can have one such link. */
export function degradeLink(ip: string, { delayMs = 0, lossPercent = 0, packetBytesMax = 1500 }): void {
  runOnRouter([BAD_LINK, RELAY, ...[delayMs, lossPercent, packetBytesMax].map(String)]);
  // A namespace inherits the machine's reverse path filter, which would drop the relayed packets.
  runOnRouter(['sh', '-c', 'echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter']);
  runIp(
    [
      `link set ${RELAY} up`,
      `route add default dev ${RELAY} table ${RELAY_TABLE}`,
      // A packet that returns from the relay takes its normal route.
      `rule add priority 1 iif ${RELAY} table main`,
      `rule add priority 2 from ${ip} table ${RELAY_TABLE}`,
      `rule add priority 2 to ${ip} table ${RELAY_TABLE}`,
    ],
    ROUTER,
  );
}

export function restoreLinks(): void {
  runIp(['rule flush', 'rule add priority 32766 table main'], ROUTER);
}

/** Acts like a NAT that has lost its table: open connections go silent, and new ones work. */
export function dropClientConnections(): void {
  const sockets = execFileSync('ss', ['-Htn', 'state', 'established'], { encoding: 'utf8' });
  const ports = Array.from(sockets.matchAll(new RegExp(`${CLIENT_IP}:(\\d+)`, 'g')), ([, port]) => port);
  dropPackets(ports.flatMap((port) => [`from ${CLIENT_IP} sport ${port}`, `to ${CLIENT_IP} dport ${port}`]));
}
