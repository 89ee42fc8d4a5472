/** Lets an administrator set and remove the rule that keeps the changes of a folder. */

import { useState } from 'preact/hooks';
import { formatSize } from '../../../../../api/format/format-size.js';
import {
  HISTORY_RULE_DEFAULTS,
  KEPT_BYTES_MIN,
  KEPT_CHANGES_MAX,
  type HistoryRule,
  type HistoryRulesResponse,
} from '../../../../../api/types/history.js';
import { call } from '../../api.js';
import { ActionButton, Field, PolledAlert, submitTo } from '../../components.js';
import type { Action } from '../../hooks.js';
import { escapeKey } from '../escapes.js';
import { plural, PrefixLink } from '../parts.js';
import { useLoaded } from '../versions/history.js';

const PATH = 'history/rules';
const MIB = 1024 * 1024;

interface RuleProps {
  readonly prefix: string;
  readonly action: Action;
}

export function FolderRule({ prefix, round, action }: RuleProps & { readonly round: string }) {
  const { value, error } = useLoaded((signal) => call<HistoryRulesResponse>(PATH, { signal }), [round]);
  const [isEditing, setEditing] = useState(false);
  if (value === undefined) return <PolledAlert error={error} />;
  const overlapping = value.rules.filter(
    (rule) => prefix.startsWith(rule.prefix) || rule.prefix.startsWith(prefix),
  );
  const own = overlapping.find((rule) => rule.prefix === prefix);
  const remove = async (): Promise<string> => {
    await call(PATH, { method: 'DELETE', query: { prefix } });
    return 'Rule removed.';
  };
  if (isEditing)
    return <RuleForm prefix={prefix} rule={own} action={action} onClose={() => setEditing(false)} />;
  return (
    <>
      {overlapping.map((rule) => (
        <p key={rule.prefix} class="muted">
          The rule for <PrefixLink prefix={rule.prefix} /> keeps {plural(rule.changesMax, 'change')} per key,
          and uses {formatSize(rule.bytes)} of {formatSize(rule.bytesMax)}.
        </p>
      ))}
      {/* Rules must not overlap. */}
      {(own !== undefined || overlapping.length === 0) && (
        <p class="buttons">
          <button type="button" onClick={() => setEditing(true)}>
            {own === undefined ? 'Keep history' : 'Edit the rule'}
          </button>
          {own !== undefined && (
            <ActionButton
              class="danger"
              action={action}
              question={
                `Remove the rule for ${escapeKey(prefix)} and all its kept changes? The keys are ` +
                'not affected.'
              }
              work={remove}
            >
              Remove the rule
            </ActionButton>
          )}
        </p>
      )}
    </>
  );
}

interface RuleFormProps extends RuleProps {
  /** Undefined for a new rule. */
  readonly rule: HistoryRule | undefined;
  readonly onClose: () => void;
}

function RuleForm({ prefix, rule, action, onClose }: RuleFormProps) {
  const limits = rule ?? HISTORY_RULE_DEFAULTS;
  const submit = submitTo((field) => {
    const [changesMax, bytesMax] = [Number(field('changes')), Math.ceil(Number(field('mib')) * MIB)];
    const isLower = rule !== undefined && (changesMax < rule.changesMax || bytesMax < rule.bytesMax);
    if (isLower && !confirm('Lower the limits? Changes beyond the new limits will be dropped.')) return;
    action.run(async () => {
      await call(PATH, { method: 'PUT', body: { prefix, changesMax, bytesMax } });
      onClose();
      return 'Rule saved.';
    });
  });
  return (
    <form class="fields" onSubmit={submit} data-unsaved="the rule you entered">
      <Field
        label="Changes per key"
        name="changes"
        type="number"
        min="1"
        max={KEPT_CHANGES_MAX}
        defaultValue={String(limits.changesMax)}
        required
      />
      <Field
        label="Total MiB"
        name="mib"
        type="number"
        min={KEPT_BYTES_MIN / MIB}
        step="any"
        defaultValue={String(limits.bytesMax / MIB)}
        required
      />
      <button type="submit" disabled={action.isBusy}>
        Save the rule
      </button>
      <button type="button" onClick={onClose}>
        Cancel
      </button>
    </form>
  );
}
