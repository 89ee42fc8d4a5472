/** A cache of `kv exec` that its user may not read, as after a try as root. */

import { chmodSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { Subprocess } from '../../../../scripts/launcher/subprocess.js';
import { TOKEN, startScene } from '../../../apps/cli/config/scene.js';
import { needs, program } from '../../../support/needs.js';
import { temporaryFolder } from '../../programs.js';

/** Without its capabilities, root is bound by the modes of files. */
const UNPRIVILEGED = process.getuid?.() === 0 ? ['setpriv', '--bounding-set=-all', '--inh-caps=-all'] : [];

for (const locked of ['cache', 'folder'] as const)
  needs(program('setpriv')).serial(
    `exec warns of an unreadable ${locked}, starts, and leaves it`,
    async (t) => {
      const { node, write } = await startScene(t);
      await write({ 'c/A': 'current' });
      const folder = temporaryFolder(t);
      const cache = path.join(folder, 'cache');
      writeFileSync(cache, '');
      chmodSync({ cache, folder }[locked], 0);
      const args = ['exec', 'c/', '--cache', cache, '--', 'printenv', 'A'];
      const env = { ...process.env, KV_ENDPOINTS: node.url, KV_TOKEN: TOKEN };
      const kv = new Subprocess([...UNPRIVILEGED, process.execPath, 'bin/kv.js', ...args], {
        cwd: ROOT,
        env,
      });
      const { code } = await kv.ended;
      chmodSync(folder, 0o700);
      t.is(code, 0, kv.lastLines());
      t.regex(kv.lastLines(), /^current$/m);
      t.regex(kv.lastLines(), /^kv: ignoring the cache.*EACCES/m);
      t.is(statSync(cache).size, 0);
    },
  );
