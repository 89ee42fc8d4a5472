import { ROOT } from '../../../scripts/launcher/cluster.js';
import { clientOf } from '../../client/helpers.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { needs, TERMINAL } from '../../support/needs.js';
import { run } from '../../real/programs.js';

needs(TERMINAL)('kv queue list drops columns to keep each queue on one line', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, address).namespace('production/shop/');
  for (let number = 1; number <= 7; number += 1)
    await kv.queue(`order-confirmation-mails-${number}`).enqueue('');
  for (const columns of [100, 80]) {
    const command = `stty cols ${columns}; ${process.execPath} bin/kv.js queue list --endpoints ${address}`;
    const text = await run(ROOT, ['script', '-qec', command, '/dev/null']);
    const lines = text.split('\r\n');
    t.is(lines.length, 9, text);
    t.true(
      lines.every((line) => line.length <= columns),
      text,
    );
    t.regex(text, /^queue +namespace +state +waiting .* dead[^]*\(not shown: workers, done/);
  }
});
