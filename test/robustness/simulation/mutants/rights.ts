/** Mutants of the checks of rights. */

import type { Mutant } from './mutants.js';

const MUTANTS: readonly Mutant[] = [
  {
    name: 'rights-not-compared',
    breaks: 'a command is refused if rights have changed since they were checked',
    original: 'decodeCount(workingSet.get(AUTH_REVISION_ROW)) > authRevision',
    replacement: 'false',
  },
  {
    name: 'enabling-revokes-nothing',
    breaks: 'enabling authentication is a change of rights',
    original: "kind !== 'user' || ifRevision !== 0",
    replacement: 'ifRevision !== 0',
  },
  {
    name: 'batch-without-auth-revision',
    breaks: 'a write keeps its auth revision within a batch',
    original: 'writes.push(write);',
    replacement: 'writes.push({ ...write, authRevision: undefined });',
  },
  {
    name: 'retry-not-checked',
    breaks: 'rights are checked before every attempt',
    original: 'authRevision = revision;\n                const pending = authorize();',
    replacement:
      'authRevision = revision;\n                const pending = isFirst ? authorize() : undefined;',
  },
  {
    name: 'read-checked-before-its-barrier',
    breaks: 'a read is checked when it has its data',
    original: 'const result = await read(rights);',
    replacement: 'const result = await read(rights); return result;',
  },
  {
    name: 'pipeline-checked-before-its-barrier',
    breaks: 'the reads of a pipeline are checked when they have their data',
    original: 'await refusalsAtEnd(ops, review)',
    replacement: 'undefined',
  },
  {
    name: 'new-disk-admits',
    breaks: 'a node that has never caught up answers only probes',
    original: '!this.#parts.service.hasClusterState() && ',
    replacement: 'false && ',
    faults: ['member-join'],
  },
  {
    name: 'refused-by-old-rights',
    breaks: 'a node catches up before it refuses a client',
    original: '!this.#dependsOnCluster() || (await this.#parts.catchUpForRefused())',
    replacement: 'true',
  },
];

export const RIGHTS_MUTANTS = MUTANTS.map((mutant): Mutant => ({ ...mutant, workload: 'rights' }));
