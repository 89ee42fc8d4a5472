/** Replaces the addresses of the manual by free ones on loopback: no command calls another host. */

import { LOOPBACK_HOST, freeAddresses, freeAddressPair } from '../../scripts/launcher/loopback.js';

const ADDRESS = /(?<![\w$.-])(?:[a-z][a-z\d.-]*|\d+(?:\.\d+){3}):\d{4,5}\b/g;
/** The host in a certificate. */
const CERTIFIED = /\bIP:[\w.$]+/g;
/** The hosts of `kv init`, each of which stands for its ports 8080 and 8081. */
const HOSTS = /(?<=--(?:nodes|add)[ =])(?!\d+(?:\s|$))\S+/g;
/** A URL without a port, or an address whose host is a variable. */
const UNKNOWN = /:\/\/[\w.$-]+(?![\w.$:-])|\$[\w{}]+:\d{4,5}\b/;

const canonical = (address: string): string => address.replace(/^localhost:/, '127.0.0.1:');

export class Addresses {
  readonly #local = new Map<string, string>();

  /** For a server that the test has started. */
  assign(documented: string, local: string): void {
    this.#local.set(canonical(documented), local);
  }

  async localize(given: string): Promise<string> {
    for (const host of given.match(HOSTS)?.flatMap((hosts) => hosts.split(',')) ?? []) {
      const [http, rpc] = await freeAddressPair();
      this.assign(`${host}:8080`, http);
      this.assign(`${host}:8081`, rpc);
    }
    const text = given.replace(HOSTS, (hosts) => hosts.replace(/[^,]+/g, '$&:8080'));
    const unknown = UNKNOWN.exec(text)?.[0];
    if (unknown !== undefined) throw new Error(`can't replace ${unknown}; give it a fixed host and a port`);
    for (const [address] of text.matchAll(ADDRESS))
      if (!this.#local.has(canonical(address))) this.assign(address, (await freeAddresses(1))[0]!);
    return text
      .replace(ADDRESS, (address) => this.#local.get(canonical(address))!)
      .replace(CERTIFIED, `IP:${LOOPBACK_HOST}`);
  }

  /** The text with the addresses of the manual. */
  restore(text: string): string {
    const documented = new Map([...this.#local].map(([address, local]) => [local, address]));
    return text.replace(ADDRESS, (local) => documented.get(local) ?? local);
  }
}
