/** The operations of which transactions consist: those on keys, and those on jobs. */

import type { PlainOp, OpRefusal, PlainOpResult } from './kv/operations/operation.js';
import type { JobOp, JobRefusal, JobOpResult } from './queues/command.js';

export type KeyOp = PlainOp | JobOp;

/** An operation can't be executed, so its command has changed nothing. */
export type TxnRefusal = OpRefusal | JobRefusal;

/** What a transaction with checks reports of an operation. */
export type TxnOpResult = PlainOpResult | JobOpResult;
