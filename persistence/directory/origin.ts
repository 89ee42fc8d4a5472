/** Records which backup a cluster was created from. Only the founding nodes have this file. */

import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import { jsonOf, replaceFile } from '../files.js';

const FILE = 'origin.json';

const originSchema = z.object({
  clusterId: z.string(),
  /** The digest of the backup; null if the cluster began empty. */
  backup: z.string().nullable(),
});

export type Origin = z.infer<typeof originSchema>;

export function writeOrigin(dataDir: string, origin: Origin): Promise<void> {
  return replaceFile(path.join(dataDir, FILE), `${JSON.stringify(origin)}\n`);
}

/** Undefined if it is unknown: the file is missing or damaged, or is about an earlier cluster. */
export async function readOrigin(
  dataDir: string,
  clusterId: string | undefined,
): Promise<Origin | undefined> {
  const text = await readFile(path.join(dataDir, FILE), 'utf8').catch(() => '');
  const origin = originSchema.safeParse(jsonOf(text)).data;
  return origin?.clusterId === clusterId ? origin : undefined;
}
