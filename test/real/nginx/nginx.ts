/** Runs nginx with directives from the manual. */

import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { blocksOf, readPage } from '../../docs/blocks.js';

export const PROXY_GUIDE = readPage('docs/operations/console.md');
export const STORE_LOCATION = blocksOf(PROXY_GUIDE).find(({ text }) =>
  text.startsWith('location /store/'),
)!.text;

/**
 * Writes a configuration into the folder, and returns the command that runs it.
 *
 * @param servers the directives of each server, by the rest of its `listen` directive
 */
export function configureNginx(folder: string, servers: Readonly<Record<string, string>>): string[] {
  const config = [
    // With a single process, no worker outlives the test.
    'daemon off; master_process off; pid nginx.pid; events {}',
    'http { access_log off;',
    ...['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`),
    ...Object.entries(servers).map(([listen, directives]) => `server { listen ${listen}; ${directives} }`),
    '}',
  ];
  writeFileSync(path.join(folder, 'nginx.conf'), config.join('\n'));
  return ['nginx', '-p', folder, '-c', 'nginx.conf', '-e', 'stderr'];
}
