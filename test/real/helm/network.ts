/**
 * A network for pods: a namespace for each, joined by a bridge in a further namespace. This machine
 * has one address in it, and the pods have no route to anywhere else.
 */

import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import type { Scope } from '../../support/shared-fixture.js';
import { permission } from '../../support/needs.js';

export const NAMESPACES = permission(
  'create network namespaces with ip',
  'unshare --net --mount ip link add bridge0 type bridge',
);

/** Runs commands of `ip`, in a namespace or on this machine. */
function ip(commands: readonly string[], namespace?: string): void {
  const args = [...(namespace === undefined ? [] : ['-netns', namespace]), '-batch', '-'];
  execFileSync('ip', args, { input: commands.join('\n'), stdio: 'pipe' });
}

export interface Host {
  /** Its network namespace. */
  readonly namespace: string;
  readonly address: string;
}

export class Network {
  /** The name of the bridge's namespace, and of this machine's link to it. */
  readonly #name = `qkv${randomBytes(5).toString('hex')}`;
  readonly #namespaces = new Set<string>();
  readonly #subnet: string;
  #hosts = 1;

  constructor(t: Scope) {
    const name = this.#name;
    const close = (): void => {
      spawnSync('ip', ['link', 'delete', name]);
      for (const namespace of this.#namespaces) this.remove({ namespace });
    };
    // Unlike processes, namespaces would outlive a test that has timed out.
    process.once('exit', close);
    t.teardown(close);
    this.#addNamespace(name);
    ip([`link add ${name} type veth peer name uplink netns ${name}`, `link set ${name} up`]);
    ip(['link add bridge0 up type bridge', 'link set uplink master bridge0 up'], name);
    this.#subnet = this.#claimSubnet();
    ip([`address add ${this.gateway}/24 dev ${name} noprefixroute`]);
  }

  /** The address of this machine. */
  get gateway(): string {
    return `${this.#subnet}.1`;
  }

  /** As in Kubernetes, a new pod has another address than its predecessor. */
  add(): Host {
    const number = (this.#hosts += 1);
    const host = { namespace: `${this.#name}-${number}`, address: `${this.#subnet}.${number}` };
    this.#addNamespace(host.namespace);
    ip(
      [`link add pod${number} up master bridge0 type veth peer name eth0 netns ${host.namespace}`],
      this.#name,
    );
    ip([`address add ${host.address}/24 dev eth0`, 'link set eth0 up', 'link set lo up'], host.namespace);
    return host;
  }

  remove({ namespace }: Pick<Host, 'namespace'>): void {
    if (this.#namespaces.delete(namespace)) ip([`netns delete ${namespace}`]);
  }

  #addNamespace(name: string): void {
    ip([`netns add ${name}`]);
    this.#namespaces.add(name);
  }

  /** From the range for tests of networks (RFC 2544). A route that another run has is refused. */
  #claimSubnet(): string {
    for (let number = 0; number < 256; number += 1) {
      const subnet = `198.18.${(process.pid + number) % 256}`;
      if (spawnSync('ip', ['route', 'add', `${subnet}.0/24`, 'dev', this.#name]).status === 0) return subnet;
    }
    throw new Error('no subnet of 198.18.0.0/16 is free');
  }
}
