import path from 'node:path';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { needs, program } from '../../support/needs.js';
import { run, temporaryFolder } from '../programs.js';

needs(program('fish'))('fish completes commands, options and their values', async (t) => {
  const expected = {
    'kv ge': 'get',
    'kv members pro': 'promote',
    'kv -e n1:8080 members pro': 'promote',
    'kv members add n4 --lea': '--learner',
    'kv put k v --if-a': '--if-absent',
    'kv get k --if-a': '',
    'kv list --output j': 'json',
    'kv completion f': 'fish',
    'kv import LICEN': 'LICENSE',
  };
  const script = `${JSON.stringify(process.execPath)} bin/kv.js completion fish | source
    for line in $argv; echo (complete -C $line | cut -f 1); end`;
  const home = temporaryFolder(t);
  const env = { XDG_CONFIG_HOME: path.join(home, 'config'), XDG_DATA_HOME: path.join(home, 'data') };
  const output = await run(ROOT, ['fish', '--no-config', '-c', script, ...Object.keys(expected)], env);
  t.deepEqual(output.trimEnd().split('\n'), Object.values(expected));
});
