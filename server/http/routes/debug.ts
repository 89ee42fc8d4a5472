/** The routes of `pprofAddr`: CPU profiles and heap snapshots for Chrome DevTools; settings. */

import { Session } from 'node:inspector/promises';
import type { Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { getHeapSnapshot } from 'node:v8';
import Router from '@koa/router';
import { DEBUG_PATHS } from '../../../api/paths.js';
import { ServiceError } from '../../../api/service-error.js';
import { answerBody } from '../answer.js';
import type { Context, RequestState } from '../context.js';
import { params } from '../schema/requests.js';
import { queryOf } from './request.js';

const SECONDS = 5;

/** @param settings returns the configuration as YAML, with secrets masked */
export function debugRoutes(settings: () => string): Router<RequestState> {
  const router = new Router<RequestState>({ strict: true, sensitive: true });
  let isProfiling = false;
  router.get(DEBUG_PATHS.profile, async (ctx) => {
    const { seconds = SECONDS } = queryOf(ctx, params.profile);
    if (isProfiling)
      throw new ServiceError('overloaded', 'another profile is being recorded; wait for it to finish');
    isProfiling = true;
    try {
      answerFile(ctx, 'application/json', 'cpuprofile', JSON.stringify(await profileFor(seconds)));
    } finally {
      isProfiling = false;
    }
  });
  router.get(DEBUG_PATHS.heap, (ctx) =>
    answerFile(ctx, 'application/json', 'heapsnapshot', getHeapSnapshot()),
  );
  router.get(DEBUG_PATHS.settings, (ctx) => answerFile(ctx, 'application/yaml', 'yaml', settings()));
  return router;
}

async function profileFor(seconds: number): Promise<object> {
  const session = new Session();
  session.connect();
  try {
    await session.post('Profiler.enable');
    await session.post('Profiler.start');
    await delay(seconds * 1000);
    return (await session.post('Profiler.stop')).profile;
  } finally {
    session.disconnect();
  }
}

/** Chrome DevTools recognise a file by its extension. */
function answerFile(ctx: Context, type: string, extension: string, body: string | Readable): void {
  answerBody(ctx, 200, body, type);
  ctx.set('Content-Disposition', `attachment; filename="quorumkv.${extension}"`);
}
