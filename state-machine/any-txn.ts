/** What both forms of a transaction have in common. */

import type { TxnCommand } from './command.js';
import { opsOf, type CompareTxnCommand } from './compare-txn.js';

export type AnyTxn = TxnCommand | CompareTxnCommand;

export function isReadOnly(txn: AnyTxn): boolean {
  return (
    txn.session === undefined && (txn.op === 'txn' ? txn.ops : opsOf(txn)).every(({ op }) => op === 'get')
  );
}
