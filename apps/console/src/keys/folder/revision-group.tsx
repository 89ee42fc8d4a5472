import type { ComponentChildren } from 'preact';
import { quote } from 'shlex';
import type { KeptChangeSummary } from '../../../../../api/types/history.js';
import { CopyButton } from '../../components.js';
import { linkTo } from '../../hooks.js';
import { useRights } from '../../rights.js';
import { escapeKey } from '../escapes.js';
import { Escaped, plural } from '../parts.js';
import { Origin } from '../versions/origin.js';

type Group = [KeptChangeSummary, ...KeptChangeSummary[]];

/** The keys of a large delete are kept step by step, so other changes may lie between them. */
export function groupByRevision(changes: readonly KeptChangeSummary[]): Group[] {
  const groups = new Map<string, Group>();
  for (const change of changes) {
    const group = groups.get(change.revision);
    if (group === undefined) groups.set(change.revision, [change]);
    else group.push(change);
  }
  return [...groups.values()];
}

interface RevisionGroupProps {
  readonly prefix: string;
  readonly changes: Group;
  /** Whether one rule covers the whole folder, so that its changes can be undone together. */
  readonly isKept: boolean;
  /** The next page may have further changes of this revision. */
  readonly mayContinue: boolean;
  readonly renderAction: (change: KeptChangeSummary) => ComponentChildren;
}

/** What one revision has changed in a folder, and the command that undoes it. */
export function RevisionGroup({ prefix, changes, isKept, mayContinue, renderAction }: RevisionGroupProps) {
  const { mayWrite } = useRights();
  const [first] = changes;
  // Concurrent writes of several clients may share a revision.
  const hasOneAuthor = changes.every(({ user, address }) => user === first.user && address === first.address);
  const mayUndo = isKept && changes.every(({ key, reason }) => mayWrite(key) && reason === undefined);
  return (
    <li>
      <p>
        <strong>Revision {first.revision}</strong>
        {(changes.length > 1 || mayContinue) && (
          <span class="muted">
            {mayContinue && 'at least '}
            {plural(changes.length, 'change')}
          </span>
        )}
        <small>{hasOneAuthor && <Origin origin={first} />}</small>
      </p>
      <div class="changed-keys">
        {changes.map((change, at) => (
          <p key={at}>
            <a href={linkTo('keys', { prefix, key: change.key })}>
              <Escaped text={change.key} />
            </a>
            {change.type === 'delete' && <span class="tag danger">{change.reason ?? 'deleted'}</span>}
            {renderAction(change)}
            <small>{!hasOneAuthor && <Origin origin={change} />}</small>
          </p>
        ))}
      </div>
      {mayUndo && <UndoCommand prefix={prefix} revision={first.revision} />}
    </li>
  );
}

function UndoCommand({ prefix, revision }: { readonly prefix: string; readonly revision: string }) {
  // Invisible characters must not be pasted into a terminal.
  if (escapeKey(prefix) !== prefix) return null;
  const [folder, option] = [quote(prefix), `--revision ${revision}`];
  const [middle, end] = prefix.startsWith('-') ? [option, `-- ${folder}`] : [folder, option];
  const start = `kv revert --prefix ${middle}`;
  return (
    <div class="undo">
      <code>
        {start} <span>{end}</span>
      </code>
      <CopyButton text={`${start} ${end}`} label="Copy undo command" />
    </div>
  );
}
