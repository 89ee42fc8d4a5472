/** A process that has a database open until it is killed. */

import type { EngineName } from '../../../persistence/engine/engine.js';
import { loadEngine } from '../../../persistence/engine/load-engine.js';
import { openOn, put, withKey } from './engine.js';

const [name, directory = '', key = ''] = process.argv.slice(2);
const database = await openOn(withKey(await loadEngine(name as EngineName), key), directory);
await database.batch([put('held', '1')]);
await database.sync();
process.send?.('open');
setInterval(() => undefined, 60_000);
