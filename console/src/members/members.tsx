import { useEffect, useRef, useState } from 'preact/hooks';
import type {
  ChangeResponse,
  ClusterStatusResponse,
  MemberStatus,
  SnapshotResponse,
} from '../../../api/types.js';
import { call, download } from '../api.js';
import { majorityOf } from '../cluster/health.js';
import { MemberTable } from '../cluster/member-table.js';
import { bytes } from '../format.js';
import { useAction } from '../hooks.js';
import { Field, Outcome, submitTo } from '../components.js';

/** An action that the user has to confirm. */
interface Prompt {
  /** The label of its button. */
  readonly action: string;
  readonly title: string;
  readonly effect: string;
  readonly isDangerous?: true;
  readonly work: () => Promise<string>;
}

const CHANGE_TIMEOUT_MS = 30_000;

async function change(method: 'POST' | 'DELETE', path: string, body?: object): Promise<string> {
  const signal = AbortSignal.timeout(CHANGE_TIMEOUT_MS);
  const answer = await call<ChangeResponse>(path, { method, signal, ...(body && { body }) });
  return answer.waitingFor === undefined ? 'Done.' : `In progress, waiting for ${answer.waitingFor}.`;
}

/** Adds, removes and changes members. */
export function Members({ status }: { readonly status: ClusterStatusResponse }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [prompt, setPrompt] = useState<Prompt>();
  const action = useAction();
  // Opened once its content is rendered, so that the Cancel button gets the focus.
  useEffect(() => {
    if (prompt !== undefined) dialog.current?.showModal();
  }, [prompt]);
  return (
    <>
      <h1>Members</h1>
      {status.waitingFor !== null && (
        <p class="muted">A change is in progress, waiting for {status.waitingFor}.</p>
      )}
      <Outcome action={action} />
      <MemberTable
        status={status}
        actions={(member) =>
          actionsFor(member, status).map((one) => (
            <button
              key={one.title}
              type="button"
              class={one.isDangerous ? 'danger' : undefined}
              disabled={action.isBusy}
              onClick={() => setPrompt(one)}
            >
              {one.action}
            </button>
          ))
        }
      />
      <h2>Add a node</h2>
      <p class="muted">
        A node that is started with <code>--join</code> and the RPC address of a member joins by itself. Or
        add a waiting node here:
      </p>
      <AddForm isBusy={action.isBusy} onAdd={setPrompt} />
      <h2>Snapshots and backups</h2>
      <p class="buttons">
        <button type="button" disabled={action.isBusy} onClick={() => setPrompt(takeSnapshot(status.id))}>
          Take a snapshot
        </button>
        <button type="button" disabled={action.isBusy} onClick={() => setPrompt(BACKUP)}>
          Download a backup
        </button>
      </p>
      <dialog ref={dialog} aria-labelledby="prompt" onClose={() => setPrompt(undefined)}>
        {prompt && (
          <form method="dialog" onSubmit={() => action.run(prompt.work)}>
            <h2 id="prompt">{prompt.title}</h2>
            <p>{prompt.effect}</p>
            <p class="buttons">
              <button type="submit" class={prompt.isDangerous ? 'danger' : undefined}>
                {prompt.action}
              </button>
              <button type="button" autofocus onClick={() => dialog.current?.close()}>
                Cancel
              </button>
            </p>
          </form>
        )}
      </dialog>
    </>
  );
}

function actionsFor(member: MemberStatus, { members, leaderId }: ClusterStatusResponse): readonly Prompt[] {
  const { id, voter } = member;
  const path = `cluster/members/${encodeURIComponent(id)}`;
  const voters = members.filter((one) => one.voter).length;
  const actions: Prompt[] = [];
  if (!voter)
    actions.push({
      action: 'Promote',
      title: `Promote ${id}`,
      effect: `${id} becomes a voter once it has caught up. Of ${voters + 1} voters, ${majorityOf(voters + 1)} must then be up.`,
      work: () => change('POST', `${path}/promote`),
    });
  else if (id !== leaderId)
    actions.push({
      action: 'Make leader',
      title: `Make ${id} the leader`,
      effect: `${leaderId ?? 'The leader'} transfers leadership to ${id}. Requests are delayed by some milliseconds.`,
      work: () => change('POST', 'cluster/transfer', { to: id }),
    });
  if (members.length > 1)
    actions.push({
      action: 'Remove',
      title: `Remove ${id}`,
      isDangerous: true,
      effect: voter
        ? `${id} leaves the cluster and stops. Of ${voters - 1} voters, ${majorityOf(voters - 1)} must then be up. To join again, it needs an empty data directory.`
        : `${id} leaves the cluster and stops. It has no vote.`,
      work: () => change('DELETE', path),
    });
  return actions;
}

function takeSnapshot(node: string): Prompt {
  return {
    action: 'Take snapshot',
    title: 'Take a snapshot',
    effect: `${node} writes its state to a file, without interrupting service, and truncates its log.`,
    async work() {
      const signal = AbortSignal.timeout(CHANGE_TIMEOUT_MS);
      const taken = await call<Partial<SnapshotResponse>>('snapshot', { method: 'POST', signal });
      return taken.bytes === undefined
        ? 'In progress.'
        : `Done: ${bytes(taken.bytes)} at index ${taken.index ?? 0}.`;
    },
  };
}

const BACKUP: Prompt = {
  action: 'Download',
  title: 'Download a backup',
  effect: 'A file with the current state of the whole store. Use kv restore to start a new cluster from it.',
  async work() {
    await download('snapshot', `quorumkv-${new Date().toISOString().slice(0, 10)}.snap`);
    return 'The backup is saved.';
  },
};

function AddForm({ isBusy, onAdd }: { readonly isBusy: boolean; readonly onAdd: (prompt: Prompt) => void }) {
  const add = submitTo((field) => {
    const member = Object.fromEntries(
      ['id', 'raft', 'rpc', 'http'].map((name) => [name, field(name).trim()]),
    );
    onAdd({
      action: 'Add',
      title: `Add ${member['id'] ?? ''}`,
      effect:
        'The node must be running already, with an empty data directory and the name of this cluster. It receives all data, and becomes a voter once it has caught up.',
      work: () => change('POST', 'cluster/members', member),
    });
  });
  return (
    <form class="fields" onSubmit={add}>
      <Field label="Id" name="id" placeholder="node4" required />
      <Field label="Raft address" name="raft" placeholder="host4:8082" required />
      <Field label="RPC address" name="rpc" placeholder="host4:8081" required />
      <Field label="HTTP address" name="http" placeholder="host4:8080" required />
      <button type="submit" disabled={isBusy}>
        Add
      </button>
    </form>
  );
}
