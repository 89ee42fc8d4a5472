/** A real S3 server on a loopback address: `weed`, the program of SeaweedFS. */

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { resolveAddress } from '../../../backup/targets/s3/address.js';
import { S3Requests, refusalOf } from '../../../backup/targets/s3/requests.js';
import { messageOf } from '../command.js';
import { isRunning } from '../../launcher/subprocess.js';
import { LOOPBACK_HOST, freeAddresses } from '../../launcher/loopback.js';

export const BUCKET = 'backups';
const START_TIMEOUT_MS = 120_000;
const POLL_MS = 250;
const PARTS = ['s3', 'master', 'volume', 'filer'];
const PORT_FLAGS = PARTS.flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);

export interface S3Server {
  /** For the section `backups.s3`. The server has one bucket, `BUCKET`. */
  readonly settings: Readonly<Record<'endpoint' | 'region' | 'accessKeyId' | 'secretAccessKey', string>>;
  /** The same, as the variables that `kv` reads. */
  readonly env: Readonly<Record<string, string>>;
  /** For requests to that bucket. */
  readonly requests: S3Requests;
  /** Suspends the process: it accepts connections, and answers nothing. */
  pause(): void;
  resume(): void;
  /** Ends it, and removes its files. */
  stop(): Promise<void>;
}

/** @param parent where its directory is created */
export async function startS3Server(parent: string): Promise<S3Server> {
  const directory = mkdtempSync(path.join(parent, 'seaweedfs-'));
  const ports = (await freeAddresses(PORT_FLAGS.length)).map((address) => Number(address.split(':')[1]));
  const [port = 0] = ports;
  const credentials = { accessKey: 'quorumkv', secretKey: randomBytes(20).toString('hex') };
  const [endpoint, region] = [`http://${LOOPBACK_HOST}:${port}`, 'us-east-1'];
  const settings = {
    endpoint,
    region,
    accessKeyId: credentials.accessKey,
    secretAccessKey: credentials.secretKey,
  };
  const address = resolveAddress(`s3://${BUCKET}`, { ...settings, pathStyle: true }, {});
  const requests = new S3Requests(address, { idleMs: START_TIMEOUT_MS, retryDelaysMs: [] });
  const logFile = path.join(directory, 'log');
  const child = spawnServer(directory, logFile, ports, credentials);
  const kill = (): void => void child.kill('SIGKILL');
  process.once('exit', kill);
  const stop = async (): Promise<void> => {
    process.off('exit', kill);
    requests.close();
    if (isRunning(child) && child.kill('SIGKILL')) await once(child, 'exit');
    rmSync(directory, { recursive: true, force: true });
    // No flag moves these sockets.
    for (const [at, part] of PARTS.entries())
      rmSync(`/tmp/seaweedfs-${part}-grpc-${ports[2 * at + 1] ?? 0}.sock`, { force: true });
  };
  try {
    await once(child, 'spawn').catch(() => {
      throw new Error('weed is not installed; see docs/internals/testing.md');
    });
    await waitUntilWritable(requests, () => isRunning(child)).catch((error: unknown) => {
      throw new Error(
        `SeaweedFS does not start: ${messageOf(error)}\n${readFileSync(logFile, 'utf8').slice(-3000)}`,
      );
    });
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    settings,
    env: {
      AWS_ENDPOINT_URL_S3: endpoint,
      AWS_REGION: region,
      AWS_ACCESS_KEY_ID: credentials.accessKey,
      AWS_SECRET_ACCESS_KEY: credentials.secretKey,
      AWS_SESSION_TOKEN: '',
      no_proxy: '*',
      AWS_EC2_METADATA_DISABLED: 'true',
    },
    requests,
    pause: () => void child.kill('SIGSTOP'),
    resume: () => void child.kill('SIGCONT'),
    stop,
  };
}

function spawnServer(directory: string, logFile: string, ports: readonly number[], credentials: object) {
  const identity = {
    name: 'backups',
    credentials: [credentials],
    actions: ['Admin', 'Read', 'Write', 'List'],
  };
  writeFileSync(path.join(directory, 's3.json'), JSON.stringify({ identities: [identity] }));
  const log = openSync(logFile, 'a');
  const child = spawn('weed', listArguments(ports), {
    cwd: directory,
    stdio: ['ignore', log, log],
    env: { PATH: process.env['PATH'], HOME: directory, AWS_EC2_METADATA_DISABLED: 'true' },
  });
  closeSync(log);
  return child;
}

function listArguments(ports: readonly number[]): string[] {
  return [
    ...['server', '-dir=.', `-ip=${LOOPBACK_HOST}`, `-ip.bind=${LOOPBACK_HOST}`],
    ...PORT_FLAGS.map((flag, at) => `-${flag}=${ports[at] ?? 0}`),
    ...['-master.telemetry=false', '-master.peers=none', '-master.volumeSizeLimitMB=1024'],
    ...['-volume.max=100', '-volume.minFreeSpace=100MiB', '-filer.localSocket=filer.sock'],
    ...['-s3', '-s3.config=s3.json', '-s3.iam=false', '-s3.port.iceberg=0', '-s3.localSocket=s3.sock'],
  ];
}

async function waitUntilWritable(requests: S3Requests, isAlive: () => boolean): Promise<void> {
  const endMs = performance.now() + START_TIMEOUT_MS;
  for (;;) {
    try {
      await requests.send({ method: 'PUT' }).catch((error: unknown) => {
        if (refusalOf(error)?.code.startsWith('BucketAlready') !== true) throw error;
      });
      await requests.send({ method: 'PUT', key: 'ready', body: Buffer.from('ready') });
      return;
    } catch (error) {
      if (!isAlive() || performance.now() > endMs) throw error;
      await delay(POLL_MS);
    }
  }
}
