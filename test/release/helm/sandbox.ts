/**
 * In place of a container: processes in a network namespace, with a root folder that only has the
 * system's programs, this repository, and the volumes of the pod.
 */

import { chmodSync, existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { Subprocess } from '../../../scripts/launcher/subprocess.js';
import { SHORT_LIVED_NODE_FLAGS } from '../../support/server-process.js';
import type { Command, Environment } from '../../real/programs.js';
import type { Host } from '../../real/helm/network.js';

const PATH = '/opt/bin:/usr/sbin:/usr/bin:/sbin:/bin';
/** Mounts by its arguments, three for each, up to `--`; then runs the rest. */
const MOUNT_AND_RUN = 'while [ "$1" != -- ]; do mount -o "$1" "$2" "$3"; shift 3; done; shift; exec "$@"';

export class Sandbox {
  readonly host: Host;
  readonly #root: string;
  readonly #user: string;
  readonly #mounts: string[] = [];
  readonly #files = new Map<string, string>();

  /**
   * @param user `uid:gid`; it can write only to volumes
   * @param image a built checkout, which gets the dependencies of this one
   */
  constructor(root: string, host: Host, user: string, image = ROOT) {
    this.host = host;
    this.#root = root;
    this.#user = user;
    for (const folder of ['/usr', '/bin', '/lib', '/lib64'].filter((name) => existsSync(name)))
      this.mount(folder, folder, 'bind,ro');
    for (const folder of ['/dev', '/proc']) this.mount(folder, folder, 'rbind');
    this.mount(path.dirname(process.execPath), '/opt/node', 'bind,ro');
    this.mount(image, '/opt/quorumkv', 'bind,ro');
    if (image !== ROOT) this.mount(path.join(ROOT, 'node_modules'), '/opt/node_modules', 'bind,ro');
    const programs = {
      node: '',
      kv: '/opt/quorumkv/bin/kv.js',
      'kv-server': [...SHORT_LIVED_NODE_FLAGS, '/opt/quorumkv/bin/kv-server.js'].join(' '),
    };
    for (const [name, script] of Object.entries(programs)) {
      this.write(`/opt/bin/${name}`, `#!/bin/sh\nexec /opt/node/node ${script} "$@"\n`);
      chmodSync(path.join(root, 'opt/bin', name), 0o755);
    }
    // No name server is asked.
    this.write('/etc/nsswitch.conf', 'hosts: files\n');
  }

  /** For processes that start later. Only they see the mount, and it ends with them. */
  mount(folder: string, at: string, options = 'bind'): void {
    mkdirSync(path.join(this.#root, at), { recursive: true });
    this.#mounts.push(options, folder, path.join(this.#root, at));
  }

  /** Replaces a file at once, if its content is another. */
  write(file: string, content: string): void {
    if (this.#files.get(file) === content) return;
    this.#files.set(file, content);
    const target = path.join(this.#root, file);
    mkdirSync(path.dirname(target), { recursive: true });
    writeFileSync(`${target}.new`, content);
    renameSync(`${target}.new`, target);
  }

  start(command: Command, env: Environment, onLine?: (line: string) => void): Subprocess {
    const enter = ['ip', 'netns', 'exec', this.host.namespace, 'unshare', '--mount', '--propagation=private'];
    const mount = ['sh', '-ec', MOUNT_AND_RUN, 'sh', ...this.#mounts, '--'];
    const chroot = ['chroot', `--userspec=${this.#user}`, '--groups=', this.#root];
    return new Subprocess([...enter, ...mount, ...chroot, ...command], {
      env: { PATH, ...env },
      ...(onLine && { onLine }),
    });
  }
}
