import { startProxiedNode } from '../../client/proxied-node.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';

longTest('kv import warns once about values that look like base64, and stores them as text', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const entries = [
    { key: 'consul', flags: 0, value: 'Ymx1ZQ==' },
    ...['true', 'blue', 'password', '1234', 'INFO', 'Jill'].map((value) => ({ key: value, value })),
    { key: 'a', value: 'dmFsdWUx' },
    { key: 'b', value: 'Zm9v' },
  ];
  const { code, stderr } = await kv(
    t,
    address,
    ['import'],
    entries.map((one) => JSON.stringify(one)).join('\n'),
  );
  t.is(code, 0);
  t.regex(stderr, /:8: this value \(and 1 more\) looks like base64.*"valueBase64"/);
  t.notRegex(stderr, /dmFsdWUx/);
  t.regex(String((await kv(t, address, ['get', 'a'])).stdout), /^dmFsdWUx/);
});
