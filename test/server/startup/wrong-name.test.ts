import { longTest } from '../../support/size.js';
import { testNodes, type TestNode } from './nodes.js';

longTest(
  'a node that joins with the wrong cluster.name is told both names, and joins once it is corrected',
  async (t) => {
    const [member, joining] = (await testNodes(t, 2)) as [TestNode, TestNode];
    member.start({ name: 'shop' });
    await member.waitUntilReady();
    joining.start({ name: 'shpo', join: [member.address] });
    t.regex(await joining.waitForLog('name mismatch'), /n1 has \W+shop\W+ but n2 has \W+shpo/);
    await joining.restart({ name: 'shop', join: [member.address] });
    await member.waitForVoters(2);

    await joining.restart({ name: 'other' });
    t.regex(await joining.waitForLog('belongs to cluster'), /shop, not other/);
  },
);
