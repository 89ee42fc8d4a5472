/**
 * The `prepare` script, which npm runs at each `npm install` and `npm pack`, and at the first
 * `npx kv` in a clone. It only builds after a change, since a cluster may be running from `dist/`.
 */
import { ensureBuilt } from './prepare.mjs';

await ensureBuilt();
