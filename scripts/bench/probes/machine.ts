/** Describes the machine of a measurement. */

import { readFileSync } from 'node:fs';
import { arch, cpus, release, totalmem, type } from 'node:os';
import { etcdVersion } from '../systems/etcd.js';

/** @param load the load generator, if there is one */
export function machine(load: string | undefined, withEtcd: boolean): string {
  const cores = cpus();
  const model = cores[0]?.model.trim() ?? '';
  const memoryGiB = (totalmem() / 2 ** 30).toFixed(0);
  return [
    `${cores.length} cores${model === '' ? '' : ` (${model})`}, ${memoryGiB} GiB`,
    `${type()} ${release()} ${arch()}`,
    `Node.js ${process.versions.node}`,
    `quorumkv ${version()}`,
    ...(withEtcd ? [`etcd ${etcdVersion() ?? 'of an unknown version'}`] : []),
    ...(load === undefined ? [] : [`load by ${load}, on the same machine`]),
  ].join('; ');
}

function version(): string {
  const text = readFileSync(new URL('../../../../package.json', import.meta.url), 'utf8');
  return (JSON.parse(text) as { version: string }).version;
}
