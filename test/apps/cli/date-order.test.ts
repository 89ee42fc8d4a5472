import { startProxiedNode } from '../../client/proxied-node.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';

longTest('kv import names --date-order for a date with two meanings, and follows it', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const table = 'key,value,expiresAt\na,1,14/03/2061 00:00 UTC\nb,2,05/12/2061 00:00 UTC\n';
  t.regex((await kv(t, address, ['import'], table)).stderr, /:3: .*05\/12\/2061.*--date-order dmy/);
  t.like(await kv(t, address, ['import', '--date-order', 'dmy'], table), { code: 0 });
  t.regex(String((await kv(t, address, ['export'])).stdout), /2061-03-14T00:00.*\n.*2061-12-05T00:00/);
});
