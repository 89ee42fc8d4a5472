/**
 * The node whose disk is damaged, in a process that starts and stops it many times: most of the
 * cost of a start is Node.js itself. Everything else is as in `server/kv-server.ts`; where that
 * would end the process, this one does.
 */

import { Writable } from 'node:stream';
import { inspect } from 'node:util';
import { pino } from 'pino';
import { loadConfig } from '../../../configs/load.js';
import { StorageError } from '../../../persistence/errors.js';
import type { RunningServer } from '../../../server/startup/stages/run.js';
import { startServer } from '../../../server/startup/start.js';

export type HostCommand = { readonly do: 'start'; readonly configFile: string } | { readonly do: 'stop' };

export type HostEvent =
  | { readonly is: 'started' | 'stopped' }
  | { readonly is: 'refused' | 'ended'; readonly fault: string; readonly message: string }
  | { readonly is: 'log'; readonly line: string };

function send(event: HostEvent, then: () => void = () => undefined): void {
  if (process.connected) process.send?.(event, then);
}

const lines = new Writable({
  write(chunk, _encoding, done) {
    send({ is: 'log', line: String(chunk) });
    done();
  },
});

function eventOf(is: 'refused' | 'ended', error: unknown): HostEvent {
  if (error instanceof StorageError) return { is, fault: error.fault, message: error.message };
  return { is, fault: 'bug', message: inspect(error) };
}

function end(error: unknown): void {
  send(eventOf('ended', error), () => process.exit(1));
}

let running: RunningServer | undefined;

async function start(configFile: string): Promise<void> {
  const config = loadConfig(configFile, {}, {});
  const logger = pino({ level: 'info', base: { node: config.raft.nodeID } }, lines);
  const { signal } = new AbortController();
  try {
    const onRemoved = (): void => end(new Error('the node was removed'));
    running = await startServer({
      onOpened: () => undefined,
      ...{ config, logger, signal, version: '1.0.0', rejoin: false },
      ...{ fatal: end, onRemoved },
    });
    send({ is: 'started' });
  } catch (error) {
    send(eventOf('refused', error));
  }
}

async function stop(): Promise<void> {
  await running?.stop();
  running = undefined;
  send({ is: 'stopped' });
}

process.on('uncaughtException', end);
process.on('unhandledRejection', end);
process.on('disconnect', () => process.exit(0));
process.on(
  'message',
  (command: HostCommand) => void (command.do === 'start' ? start(command.configFile) : stop()),
);
