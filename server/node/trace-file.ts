/** Writes the trace of the core (`raft/trace.ts`) to a file. */

import { appendFileSync } from 'node:fs';
import type { Config } from '../../configs/config.js';
import { ConfigError, messageOf } from '../../configs/problem.js';
import type { NodeId } from '../../membership/configuration.js';
import { traceLine, type Trace } from '../../raft/trace.js';

/**
 * Appends each event to `raft.traceFile` as a line, synchronously; undefined without such a file.
 * Several nodes may share the file: the order of their lines is then a possible order of events.
 *
 * @param nodeIds the nodes in the order of the initial configuration
 * @throws ConfigError if the file can't be written
 */
export function fileTrace({ source, raft }: Config, nodeIds: NodeId[]): Trace | undefined {
  const { traceFile } = raft;
  if (traceFile === '') return undefined;
  try {
    appendFileSync(traceFile, '');
  } catch (error) {
    throw new ConfigError([
      `${source}: raft.traceFile: can't be written (${messageOf(error)}); use a file in an existing directory, or "" to disable tracing`,
    ]);
  }
  // A single write at the end of the file, so that lines of several processes do not mix.
  return (event) => appendFileSync(traceFile, `${traceLine(event, nodeIds)}\n`);
}
