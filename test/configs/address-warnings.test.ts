import test from 'ava';
import { findWarnings } from '../../configs/checks/warnings.js';
import { load } from './fixture.js';

test('an address that its entry among the peers does not lead to causes a warning', (t) => {
  const check = (rpcAddr: string, rpc: string, more = {}): string => {
    const cluster = { peers: [{ id: 'n1', rpc, raft: 'h:8', http: 'h:9' }] };
    return findWarnings(
      load(t, JSON.stringify({ rpcAddr, raft: { nodeID: 'n1' }, cluster, ...more })),
    ).join();
  };
  t.regex(check('h:1', 'h:2'), /^rpcAddr: n1 listens on h:1, .* to h:2; .* advertisedRpcAddr/);
  t.regex(check(':1', 'h:2'), /^rpcAddr: /);
  t.regex(check('127.0.0.1:1', '10.0.0.1:1'), /^rpcAddr: /);
  t.regex(check('h:1', 'h:1', { httpAddr: 'h:3' }), /^httpAddr: /);
  t.regex(check('h:1', 'h:1', { raft: { nodeID: 'n1', bindAddr: 'h:3' } }), /^raft\.bindAddr: /);

  t.is(check('0.0.0.0:1', '127.0.0.1:1'), '');
  t.is(check('[::]:1', 'kv-0.kv.svc:1'), '');
  t.is(check('127.0.0.1:1', 'localhost:1'), '');
  t.is(check('10.0.0.1:1', '203.0.113.1:1'), '');
  t.is(check(':1', 'h:2', { advertisedRpcAddr: 'h:2' }), '');
});
