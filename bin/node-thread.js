// The thread of an embedded node (`server/embedded/node-thread.ts`).
import { runBundle } from './run-bundle.js';

const { main } = await runBundle('node-worker');
await main();
