/** A primary of PostgreSQL and its standbys, one of which must confirm each write. */

import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync } from 'node:fs';
import path from 'node:path';
import type { NodeAddresses, Product } from '../../launcher/cluster.js';
import { splitAddress } from './systems.js';

export const POSTGRESQL_USER = 'postgres';

/** Its name and version, such as `PostgreSQL 15.4`. */
export function describePostgresql(bin: string): string {
  const text = execFileSync(path.join(bin, 'postgres'), ['--version'], { encoding: 'utf8' });
  return `PostgreSQL ${/\d[\d.]*/.exec(text)?.[0] ?? 'of an unknown version'}`;
}

/** @param bin the folder of its programs */
export function postgresql(bin: string): Product {
  // It refuses to run as root.
  const asUser =
    process.getuid?.() === 0
      ? ['setpriv', `--reuid=${POSTGRESQL_USER}`, `--regid=${POSTGRESQL_USER}`, '--init-groups']
      : [];
  const run = (...command: string[]): void => {
    const [file = '', ...args] = [...asUser, ...command];
    execFileSync(file, args, { cwd: '/', stdio: 'pipe' });
  };
  const isStandby = (node: NodeAddresses): string => {
    const { host, port } = splitAddress(node);
    const args = [
      '-h',
      host,
      '-p',
      String(port),
      '-U',
      POSTGRESQL_USER,
      '-Atc',
      'select pg_is_in_recovery()',
    ];
    return spawnSync(path.join(bin, 'psql'), args, { encoding: 'utf8' }).stdout.trim();
  };
  return {
    name: 'PostgreSQL',
    command(self, [primary = self, ...standbys], directory) {
      const dataOf = ({ id }: NodeAddresses): string => path.join(directory, 'postgresql', id);
      if (self.id === primary.id) {
        chmodSync(directory, 0o711);
        mkdirSync(path.dirname(dataOf(self)));
        chmodSync(path.dirname(dataOf(self)), 0o777);
        run(path.join(bin, 'initdb'), '-D', dataOf(self), '-U', POSTGRESQL_USER, '-A', 'trust');
        for (const standby of standbys) {
          run('cp', '-a', dataOf(self), dataOf(standby));
          run('touch', path.join(dataOf(standby), 'standby.signal'));
        }
      }
      const [{ host, port }, source] = [splitAddress(self), splitAddress(primary)];
      const settings = {
        listen_addresses: host,
        port,
        unix_socket_directories: '',
        synchronous_standby_names: 'ANY 1 (*)',
        primary_conninfo: `host=${source.host} port=${source.port} user=${POSTGRESQL_USER}`,
      };
      const flags = Object.entries(settings).map(([name, value]) => `--${name}=${value}`);
      return [...asUser, path.join(bin, 'postgres'), '-D', dataOf(self), ...flags];
    },
    notReady: (node) => Promise.resolve(isStandby(node) === '' ? 'it takes no queries' : undefined),
    leads: (node) => Promise.resolve(isStandby(node) === 'f'),
  };
}
