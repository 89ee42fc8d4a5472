/** The trace of real nodes follows Raft's specification. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { checkTrace, type Line } from '../../../raft/trace-model.js';
import { startCluster } from '../../../support/cluster.js';
import { HttpClient } from '../../../support/http.js';
import { temporaryFolder } from '../../../real/programs.js';

test('the trace of writes through each node matches the specification', async (t) => {
  const traceFile = path.join(temporaryFolder(t), 'trace.ndjson');
  const cluster = await startCluster(t, { raft: { traceFile } });
  const http = new HttpClient();
  t.teardown(() => http.close());
  for (const url of cluster.urls) for (let i = 0; i < 10; i += 1) await http.store(url, 'key', `${i}`);
  // The nodes are running, so the last line may be incomplete.
  const lines = readFileSync(traceFile, 'utf8').split('\n').slice(0, -1);
  const { names } = checkTrace(lines.map((line) => JSON.parse(line) as Line));
  t.true((names.get('Replicate') ?? 0) >= 30);
});
