/** Mutants of the checks of rights. */

import type { Mutant } from './mutants.js';

const MUTANTS: readonly Mutant[] = [
  {
    name: 'rights-not-compared',
    file: 'kv/auth.js',
    breaks: 'a command is refused if rights have changed since they were checked',
    original: 'decodeCount(set.get(AUTH_REVISION_ROW)) > authRevision',
    replacement: 'false',
  },
  {
    name: 'enabling-revokes-nothing',
    file: 'kv/commands/auth.js',
    breaks: 'enabling authentication is a change of rights',
    original: "kind !== 'user' || ifRevision !== 0",
    replacement: 'ifRevision !== 0',
  },
  {
    name: 'batch-without-auth-revision',
    file: 'kv/codec/batch.js',
    breaks: 'a write keeps its auth revision within a batch',
    original: 'writes.push(write);',
    replacement: 'writes.push({ ...write, authRevision: undefined });',
  },
  {
    name: 'retry-not-checked',
    file: 'server/service/writes/proposer.js',
    breaks: 'rights are checked before every attempt',
    original: 'const pending = authorize();',
    replacement: 'const pending = isFirst ? authorize() : undefined;',
  },
  {
    name: 'no-barrier-in-older-formats',
    file: 'server/service/writes/proposer.js',
    breaks: 'during an upgrade, a node catches up before it checks a write',
    original: 'await readBarrier(parts, deadline);',
    replacement: ';',
  },
  {
    name: 'read-checked-before-its-barrier',
    file: 'server/access/guarded-service.js',
    breaks: 'a read is checked when it has its data',
    original: 'const result = await read(rights);',
    replacement: 'const result = await read(rights); return result;',
  },
  {
    name: 'pipeline-checked-before-its-barrier',
    file: 'server/access/guarded-service.js',
    breaks: 'the reads of a pipeline are checked when they have their data',
    original: 'await refusalsAtEnd(ops, review)',
    replacement: 'undefined',
  },
  {
    name: 'new-disk-admits',
    file: 'server/access/permit.js',
    breaks: 'a node that has never caught up answers only probes',
    original: '!this.#parts.service.hasClusterState() && ',
    replacement: 'false && ',
    faults: ['member-join'],
  },
  {
    name: 'refused-by-old-rights',
    file: 'server/access/permit.js',
    breaks: 'a node catches up before it refuses a client',
    original: '!this.#dependsOnCluster() || (await this.#parts.catchUpForRefused())',
    replacement: 'true',
  },
];

export const RIGHTS_MUTANTS = MUTANTS.map((mutant): Mutant => ({ ...mutant, workload: 'rights' }));
