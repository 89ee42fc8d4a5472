/**
 * Translates between the steps and answers that all servers have in common, and the messages of
 * one. Revisions are numbered as they appear in headers, which preserves their order.
 */

import { type MessageName, fieldsOf, isMessage } from '../../../api/etcd/messages.js';
import { AFTER_3_5 } from '../etcd-products.js';
import { ChosenLease, type Fields, Revision } from './step.js';

const REVISION_FIELDS = new Set(['create_revision', 'mod_revision', 'compact_revision', 'rev']);

/** These differ between two etcds as well. */
const UNCOMPARED_FIELDS = new Set([
  ...AFTER_3_5,
  ...['cluster_id', 'member_id', 'raft_term'].map((field) => `ResponseHeader.${field}`),
  ...['ID', 'peerURLs', 'clientURLs'].map((field) => `Member.${field}`),
  ...['version', 'dbSize', 'dbSizeInUse', 'leader'].map((field) => `StatusResponse.${field}`),
  ...['raftIndex', 'raftTerm', 'raftAppliedIndex'].map((field) => `StatusResponse.${field}`),
  ...['HashResponse.hash', 'HashKVResponse.hash'],
  ...['AuthenticateResponse.token', 'AuthStatusResponse.authRevision'],
]);
/** etcd lists these in the order of a hash table, or of their expiry. */
const UNORDERED_FIELDS = new Set(['LeaseLeasesResponse.leases', 'LeaseTimeToLiveResponse.keys']);

/** Longer than a sequence takes. */
const TTL_TOLERANCE_SECONDS = 120;
const UNKNOWN_LEASE = 999;

export class Translation {
  readonly #revisions: number[] = [];
  readonly #chosenLeases: unknown[] = [];

  addChosenLease(id: unknown): void {
    this.#chosenLeases.push(id);
  }

  toRequest(name: MessageName, request: Fields): Fields {
    // Like Go's clients, which send no empty field: etcd would take an empty end for none.
    const given = fieldsOf(name).filter((field) => (request[field.name] ?? '') !== '');
    return Object.fromEntries(
      given.map(({ name: field, type }) => [
        field,
        mapValues(request[field], (one) => this.#toValue(type, one)),
      ]),
    );
  }

  #toValue(type: string, value: unknown): unknown {
    if (value instanceof Revision) {
      const revision = this.#revisions.at(-1 - value.back);
      return revision === undefined ? this.#revisions[0] : revision + value.offset;
    }
    if (value instanceof ChosenLease) return this.#chosenLeases[value.index] ?? UNKNOWN_LEASE;
    if (type === 'bytes') return Buffer.from(value as string, 'latin1');
    return isMessage(type) ? this.toRequest(type, value as Fields) : value;
  }

  /** Leaves out fields that have their default. */
  toAnswer(name: MessageName, response: Fields): Fields {
    const revision = (response['header'] as { revision: number } | null | undefined)?.revision ?? 0;
    if (revision > (this.#revisions.at(-1) ?? 0)) this.#revisions.push(revision);
    return this.#toFields(name, response);
  }

  #toFields(name: MessageName, message: Fields): Fields {
    const answer: Record<string, unknown> = {};
    for (const { name: field, type } of fieldsOf(name)) {
      const value = message[field];
      if (isDefault(value) || UNCOMPARED_FIELDS.has(`${name}.${field}`)) continue;
      const translated = mapValues(value, (one) => this.#fromValue(field, type, one));
      if (Array.isArray(translated) && UNORDERED_FIELDS.has(`${name}.${field}`))
        translated.sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1));
      answer[field] = translated;
    }
    const { TTL, grantedTTL } = answer;
    if (typeof TTL === 'number' && typeof grantedTTL === 'number')
      answer['TTL'] = TTL <= grantedTTL && TTL > grantedTTL - TTL_TOLERANCE_SECONDS ? 'most of it' : TTL;
    return answer;
  }

  #fromValue(field: string, type: string, value: unknown): unknown {
    if (isMessage(type)) return this.#toFields(type, value as Fields);
    if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1');
    // Inside a transaction, a header may name any revision at which the keys were as it saw them.
    if (field === 'revision') return this.#nameRevision(value as number).replace('after ', '');
    if (REVISION_FIELDS.has(field)) return this.#nameRevision(value as number);
    if (field !== 'lease' && field !== 'ID') return value;
    return this.#chosenLeases.includes(value) ? `chosen ${this.#chosenLeases.indexOf(value)}` : String(value);
  }

  #nameRevision(revision: number): string {
    const index = this.#revisions.findLastIndex((known) => known <= revision);
    if (index < 0) return revision < 0 ? String(revision) : 'before r0';
    return this.#revisions[index] === revision ? `r${index}` : `after r${index}`;
  }
}

function mapValues(value: unknown, map: (one: unknown) => unknown): unknown {
  return Array.isArray(value) ? value.map(map) : map(value);
}

function isDefault(value: unknown): boolean {
  if (value instanceof Uint8Array || Array.isArray(value)) return value.length === 0;
  return value === undefined || value === null || value === 0 || value === false || value === '';
}
