/**
 * Chooses the storage engine of a data directory and the folder of its state. The engine recorded
 * in `identity.json` uses `state`, any other one `state.<engine>`, so no engine ever opens the
 * files of another. Changing the engine starts an empty state in the other folder; snapshots, log
 * and peers fill it, as they do after damage. The previous state is kept until the new one is
 * complete, and is used again if its engine becomes loadable in the meantime.
 */

import { readdir } from 'node:fs/promises';
import { ENGINE_NAMES, type Engine, type EngineName } from '../engine/engine.js';
import { EngineUnavailableError } from '../errors.js';
import { recordedEngine } from './identity.js';
import { findOtherRuntime, loadEngine } from '../engine/load-engine.js';

/** Values of `storage.engine`. */
export type EngineSetting = EngineName | 'auto';

export interface ChosenEngine {
  readonly engine: Engine;
  /** Why the chosen engine may differ from the existing state's engine, for the log message. */
  readonly reason: string | undefined;
  /** Why the chosen engine differs from the one that `storage.engine` asks for, with the remedy. */
  readonly warning: string | undefined;
}

/**
 * The first engine that loads, in this order: the configured engine, engines that have a state in
 * the directory, and then the rest. A missing engine never keeps a node from starting, since any
 * engine can rebuild the state.
 * @throws EngineUnavailableError when none can be loaded
 */
export async function chooseEngine(
  dataDir: string,
  setting: EngineSetting,
  load: (name: EngineName) => Promise<Engine> = loadEngine,
): Promise<ChosenEngine> {
  const names = await enginesFor(dataDir, setting);
  const configured = names.filter((name) => isNamedBy(setting, name));
  const isNew = (await recordedEngine(dataDir)) === undefined;
  let first: EngineUnavailableError | undefined;
  for (const name of new Set([...configured, ...names])) {
    try {
      const engine = await load(name);
      const isFixed = setting !== 'auto';
      const reason = first?.why ?? (isFixed ? `storage.engine is ${setting}` : undefined);
      // With `auto`, a new directory should get RocksDB, except under a runtime that has none.
      const isReplacement = isFixed ? !configured.includes(name) : isNew && findOtherRuntime() === undefined;
      const warning = isReplacement && first ? describeReplacement(first, name, setting) : undefined;
      return { engine, reason, warning };
    } catch (error) {
      if (!(error instanceof EngineUnavailableError)) throw error;
      first ??= error;
    }
  }
  throw first ?? new Error('there is no storage engine');
}

function describeReplacement(
  error: EngineUnavailableError,
  name: EngineName,
  setting: EngineSetting,
): string {
  const kept =
    setting === 'auto' ? ', which this directory will keep using until storage.engine is set to rocksdb' : '';
  return `${error.why}: using ${name} instead${kept}; ${error.remedy}`;
}

/** `rocksdb` names RocksDB through either package. */
export function isNamedBy(setting: EngineSetting, name: EngineName): boolean {
  return name === setting || (setting === 'rocksdb' && name === 'rocksdb-native');
}

/** The engine that `auto` would try first, if the directory has data. */
export async function findEngineInUse(dataDir: string): Promise<EngineName | undefined> {
  return (await recordedEngine(dataDir)) === undefined ? undefined : (await enginesFor(dataDir, 'auto'))[0];
}

/** All engines, in order of preference for this directory. */
async function enginesFor(dataDir: string, setting: EngineSetting): Promise<readonly EngineName[]> {
  const recorded = await recordedEngine(dataDir);
  const preferred = [recorded, setting].flatMap((one) => ENGINE_NAMES.filter((name) => name === one));
  const names = [...new Set([...preferred, ...ENGINE_NAMES])];
  if (recorded === undefined) return names;
  const folders = await stateFolders(dataDir);
  const isPresent = (name: EngineName): boolean => folders.includes(stateFolder(name, recorded));
  return [...names.filter(isPresent), ...names.filter((name) => !isPresent(name))];
}

/**
 * The folder of an engine's state below the data directory.
 * @param recorded the engine that `identity.json` names
 */
export function stateFolder(engine: EngineName, recorded: string): string {
  return engine === recorded ? 'state' : `state.${engine}`;
}

/** The state folders that exist. */
export async function stateFolders(dataDir: string): Promise<readonly string[]> {
  const folders = ['state', ...ENGINE_NAMES.map((name) => `state.${name}`)];
  return (await readdir(dataDir)).filter((name) => folders.includes(name));
}
