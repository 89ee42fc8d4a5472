/** A worker in a process of its own, which raises a signal on request. */

import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Subprocess } from '../../../scripts/launcher/subprocess.js';
import type { Cluster } from '../../support/cluster.js';
import { waitFor } from '../../support/wait-for.js';

export function startWorker(t: ExecutionContext, file: string, { urls }: Cluster) {
  const lines: string[] = [];
  const program = path.join(import.meta.dirname, file);
  const worker = new Subprocess([process.execPath, program, ...urls], { onLine: (line) => lines.push(line) });
  t.teardown(() => worker.kill().then(() => undefined));
  return {
    process: worker,
    lines,
    /** Resolves with the id of the job that it was about to commit. */
    async raise(fault: string): Promise<string> {
      lines.length = 0;
      worker.child.stdin!.write(`${fault}\n`);
      const line = await waitFor(`a worker raises ${fault}`, () =>
        lines.find((one) => one.startsWith(fault)),
      ).catch((cause: unknown) => {
        throw new Error(`the worker (${worker.state}) has not raised ${fault}:\n${worker.lastLines()}`, {
          cause,
        });
      });
      return line.slice(fault.length + 1);
    },
  };
}
