/**
 * Makes a data directory whole again, from what a stopped node has in memory and in its open files.
 * The node keeps its term, its vote and every entry, committed or not. To Raft, the next start is
 * therefore an ordinary restart, even if all members do this at once.
 *
 * Identity and watermark are written first. If a later step fails, they show the next start what
 * the directory lacks, and that start treats it like any other damage.
 */

import { once } from 'node:events';
import type { FileHandle } from 'node:fs/promises';
import path from 'node:path';
import type { Loss } from '../../../persistence/checks/file-checks.js';
import { markAsOriginal, markAsOutdated } from '../../../persistence/directory/copy-detection.js';
import { findIdentity, recordStateFormat, writeIdentity } from '../../../persistence/directory/identity.js';
import { makeDirectory } from '../../../persistence/files.js';
import { openLogDirectory } from '../../../persistence/log/files/log-directory.js';
import { openLogFiles, type OpenedLog } from '../../../persistence/log/files/log-files.js';
import { segmentName, segmentsIn } from '../../../persistence/log/files/segments.js';
import { termAt } from '../../../persistence/log/log-shape.js';
import { writeSkips } from '../../../persistence/log/skipped-entries.js';
import { readWatermark, writeWatermark } from '../../../persistence/log/watermark-file.js';
import { writeStateMarker } from '../../../persistence/state/state-marker.js';
import type { Position } from '../../../raft/entry.js';
import { openContent } from '../../../store/snapshots.js';
import type { Node } from '../../node/node.js';
import { SNAPSHOT_CODEC, openSnapshots } from '../../snapshots/open.js';
import type { NodeContext } from '../context.js';
import { rejectOnFatal } from '../data/convert-data.js';
import { isSnapshotLost } from './lost-snapshots.js';
import { linkFilesBack } from './moved-directory.js';

export interface SaveParts {
  readonly context: NodeContext;
  readonly node: Node;
  readonly stateFailure: AbortSignal;
  /** The open `birthmark.json` of the original data directory, even if that has moved. */
  readonly birthmark: FileHandle | undefined;
  /** The new path of the original data directory, if the node has found that it was moved. */
  readonly movedTo: string | undefined;
}

/** Resolves with the directory that has the data. */
export async function saveData(parts: SaveParts): Promise<string> {
  const { storage, claim } = parts.context.data;
  if (await holdsOtherData(parts)) {
    const directory = path.join(claim.dataDir, `saved-${storage.identity.incarnation}`);
    await saveIdentity(parts, directory);
    await rewriteLog(parts, directory, await takeSnapshot(parts, directory));
    return directory;
  }
  const losses = await storage.checks.findLosses('all');
  await makeDirectory(claim.dataDir);
  await storage.log.store.close();
  await saveIdentity(parts, claim.dataDir);
  await saveContent(parts, claim.dataDir, losses);
  return claim.dataDir;
}

/** Whether another node, or a later run of this one, has written the directory at this path. */
async function holdsOtherData({ context, node }: SaveParts): Promise<boolean> {
  const { storage, claim } = context.data;
  const { incarnation, isEncrypted } = storage.identity;
  const found = (await findIdentity(claim.dataDir)) ?? storage.identity;
  if (found.incarnation !== incarnation || found.isEncrypted !== isEncrypted) return true;
  return ((await readWatermark(claim.dataDir, incarnation))?.term ?? 0) > node.state.term;
}

async function saveIdentity({ context, node, birthmark }: SaveParts, directory: string): Promise<void> {
  const { storage, claim } = context.data;
  const { identity, clusterId = null, skips } = context.local;
  const { term, vote, log, lostEnd } = node.state;
  const last = lostEnd ?? { index: log.durable, term: log.termAt(log.durable) ?? 0 };
  await makeDirectory(directory);
  await writeWatermark(directory, identity.incarnation, { term, vote, last });
  await claim.encryption?.writeKeyTo(directory);
  await writeIdentity(directory, { ...identity, clusterId });
  recordStateFormat(directory, storage.stateFormat());
  if (skips !== undefined && skips.skipped.length > 0) await writeSkips(directory, skips);
  await markAsOriginal(directory);
  if (birthmark !== undefined) await markAsOutdated(birthmark, directory);
}

async function saveContent(parts: SaveParts, dataDir: string, losses: readonly Loss[]): Promise<void> {
  const isLogLost = losses.some(({ part }) => part === 'log');
  const lostState = losses.find(({ part }) => part === 'state');
  if (lostState === undefined) {
    // A flush takes a moment, however large the state is.
    const flush = async () => useState(parts, () => openContent(parts.context.data.storage.state).persist());
    const position = await flush().catch(async (error: unknown) => {
      await bringFilesBack(parts, dataDir);
      throw error;
    });
    if (!isLogLost) return;
    await rewriteLog(parts, dataDir, position);
    // The data is safe by now. The snapshot is for a job that returns before the node does.
    await takeSnapshot(parts, dataDir).catch(() => undefined);
    return;
  }
  writeStateMarker(dataDir, { kind: 'damaged', what: `${lostState.file} was ${lostState.how}` });
  // Whatever does not come back, the state may still have.
  await bringFilesBack(parts, dataDir).catch(() => undefined);
  const hasLog = !isLogLost || (await isLogComplete(parts, dataDir));
  if (hasLog && (await canRebuildState(parts))) return;
  // To take a snapshot, the state opens files by their paths.
  if (parts.movedTo !== undefined)
    await linkFilesBack(parts.movedTo, dataDir, /^state.*\.(values|sst|ldb)$/).catch(() => undefined);
  const position = await takeSnapshot(parts, dataDir);
  if (!hasLog) await rewriteLog(parts, dataDir, position);
}

/** Brings the log and the newest snapshot back. */
async function bringFilesBack({ context, movedTo }: SaveParts, dataDir: string): Promise<void> {
  const { heldFiles } = context.data.storage;
  // A link takes neither time nor space.
  if (movedTo !== undefined) await linkFilesBack(movedTo, dataDir, /^snapshots\/.*\.snap$/);
  await heldFiles.putBack();
  // An older copy may have files that the log has dropped since.
  const log = await openLogDirectory(path.join(dataDir, 'log'));
  for (const name of (await segmentsIn(log)).map(({ number }) => segmentName(number)))
    if (!heldFiles.has(path.join(log.path, name))) await log.remove(name);
  await log.sync();
}

/** Reads the log as the next start will. With its last entry, it has all earlier ones (§5.3). */
function isLogComplete(parts: SaveParts, directory: string): Promise<boolean> {
  const { log } = parts.node.state;
  return withLog(parts.context, directory, ({ recovered }) => {
    const term = termAt(recovered, log.durable);
    if (term === undefined || term !== log.termAt(log.durable)) return false;
    // A compaction may have ended after the node had stopped.
    return recovered.base.index <= log.base.index || canRebuildState(parts, recovered.base);
  }).catch(() => false);
}

async function canRebuildState(
  { context, node }: SaveParts,
  base: Position = node.state.log.base,
): Promise<boolean> {
  const { snapshots } = context.data;
  const newest = snapshots.list().at(-1);
  if (base.index === 0) return true;
  return (
    newest !== undefined && newest.position.index >= base.index && !(await isSnapshotLost(snapshots, newest))
  );
}

/** Rejects if the state fails, since `use` would then never end. */
function useState<T>({ node, stateFailure }: SaveParts, use: () => Promise<T>): Promise<T> {
  const { log, pendingSnapshot } = node.state;
  if (log.lacksState || log.applied === 0 || pendingSnapshot !== undefined)
    throw new Error('it was still getting its state from the leader');
  stateFailure.throwIfAborted();
  const failed = once(stateFailure, 'abort').then((): never => {
    throw stateFailure.reason;
  });
  return Promise.race([use(), failed]);
}

async function takeSnapshot(parts: SaveParts, directory: string): Promise<Position> {
  const { node } = parts;
  const { storage, claim, snapshots } = parts.context.data;
  if (!storage.state.gate.isOpen) throw new Error('it was in the middle of a large entry');
  await makeDirectory(path.join(directory, 'snapshots'));
  const options = {
    store: directory === claim.dataDir ? snapshots : await openSnapshots({ ...claim, dataDir: directory }),
    codec: SNAPSHOT_CODEC,
    stateFormat: node.stateFormat,
    clusterId: node.configuration.clusterId,
    nodeId: node.state.id,
    createdAtMs: Date.now(),
  };
  return (await useState(parts, () => openContent(storage.state).save(options))).position;
}

/** Replaces the log by one with the entries after `position`, up to which the state is durable. */
async function rewriteLog(
  { context, node }: SaveParts,
  directory: string,
  position: Position,
): Promise<void> {
  const { log, term, vote, configurations } = node.state;
  const entries = log.entries(position.index + 1, log.lastIndex, Infinity);
  const members = configurations.findLast(({ index }) => index <= position.index);
  if (entries === undefined || members === undefined || !log.holds(position))
    throw new Error(`the entries after ${position.index} were only in its log`);
  const base = { ...position, configuration: members.configuration, configurationIndex: members.index };
  const files = await openLogDirectory(path.join(directory, 'log'));
  for (const { number } of await segmentsIn(files)) await files.remove(segmentName(number));
  await files.sync();
  await withLog(context, directory, async ({ store }) => {
    await new Promise<void>((done) => store.reset(base, { term, vote, commit: base.index }, done));
    await new Promise<void>((done) =>
      store.append({ entries, hardState: { term, vote, commit: log.commit } }, done),
    );
  });
}

function withLog<T>(
  { data: { storage, claim } }: NodeContext,
  directory: string,
  use: (log: OpenedLog) => T | Promise<T>,
): Promise<T> {
  return rejectOnFatal(async (fatal) => {
    const options = {
      owner: storage.identity.incarnation,
      aead: claim.encryption?.aead,
      tailBytesMax: 0,
      fatal,
    };
    const log = await openLogFiles(path.join(directory, 'log'), options);
    const result = await use(log);
    await log.store.close();
    return result;
  });
}
