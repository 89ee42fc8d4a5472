/** The rules that keep changes, and the erasing of kept values. */

import type { EraseHistoryResponse, HistoryRule, HistoryRulesResponse } from '../../api/types/history.js';
import type { KeepHistoryOptions } from '../history-types.js';
import type { Namespace } from '../namespace.js';
import type { CallOptions } from '../options.js';
import { checkCount, checkOptions, toBytes } from '../settings.js';
import { fieldOf, type ResponseBody } from '../transport/response.js';
import { fullKey, fullPrefix, innerKey, resolvePrefixToDelete } from './encoding.js';

export async function keepHistory<V>(
  namespace: Namespace<V>,
  prefix: string,
  options: KeepHistoryOptions,
): Promise<void> {
  checkOptions('keepHistory', options);
  const { changesMax, bytesMax, ...limits } = options;
  const body = {
    prefix: fullPrefix(namespace, prefix),
    changesMax: checkCount('changesMax', changesMax),
    bytesMax: bytesMax === undefined ? undefined : checkCount('bytesMax', toBytes('bytesMax', bytesMax)),
  };
  await namespace.request('keepHistory', { body }, () => undefined, limits);
}

export async function removeHistoryRule<V>(
  namespace: Namespace<V>,
  prefix: string,
  options?: CallOptions,
): Promise<boolean> {
  // A rule is named by its whole prefix, so no other can overlap with it.
  const query = { prefix: resolvePrefixToDelete(namespace, prefix, true) };
  return namespace.request('removeHistoryRule', { query }, ({ removed }) => removed === true, options);
}

export async function listHistoryRules<V>(
  namespace: Namespace<V>,
  options?: CallOptions,
): Promise<HistoryRule[]> {
  const read = fieldOf<HistoryRulesResponse, 'rules'>('rules');
  return (await namespace.request('historyRules', {}, read, options))
    .filter(({ prefix }) => prefix.startsWith(namespace.prefix))
    .map((rule) => ({ ...rule, prefix: innerKey(namespace.prefix, rule.prefix) }));
}

export async function eraseHistory<V>(
  namespace: Namespace<V>,
  key: string,
  options?: CallOptions,
): Promise<EraseHistoryResponse> {
  const full = fullKey(namespace.prefix, key);
  const read = ({ erased, notice }: ResponseBody): EraseHistoryResponse => {
    if (typeof erased === 'number' && typeof notice === 'string') return { erased, notice };
    throw new Error('the number of erased values is missing');
  };
  // The erasure must not overtake an earlier write that replaces the secret value.
  const claims = [{ access: 'follow', key: full }] as const;
  return namespace.request('eraseHistory', { query: { key: full }, claims }, read, options);
}
