import type { MemberStatus } from '../../../../api/types.js';
import { MemberTable } from '../cluster/member-table.js';
import type { StatusProps } from '../cluster/status.js';
import { Field, submitTo } from '../components.js';
import { PromptButton, PromptDialog, type Prompts, usePrompts } from '../prompt.js';
import { useRights } from '../rights.js';
import { addMember, takeSnapshot, useMemberActions } from './changes.js';
import { JoinCommand } from './join-command.js';
import { LogTable } from './logs.js';

/** Lists the members; an administrator also adds, removes and changes them. */
export function Members({ status }: StatusProps) {
  const { isAdmin } = useRights();
  const prompts = usePrompts();
  const listActions = useMemberActions(status, prompts);
  const actions = (member: MemberStatus) =>
    listActions(member).map((one) => <PromptButton key={one.title} prompts={prompts} prompt={one} />);
  return (
    <>
      <h1>Members</h1>
      {status.waitingFor !== null && (
        <p class="muted">A change is in progress, waiting for {status.waitingFor}.</p>
      )}
      <PromptDialog prompts={prompts} />
      <MemberTable status={status} {...(isAdmin && { actions })} />
      {isAdmin && (
        <section aria-label="Add a node">
          <h2>Add a node</h2>
          <JoinCommand status={status} />
          <p class="muted">If a node is running and waits to be added, enter it here:</p>
          <AddForm status={status} prompts={prompts} />
        </section>
      )}
      <h2>Snapshots and logs</h2>
      <p class="muted">
        Each node takes snapshots automatically as its log grows, and then compacts the log.
      </p>
      <LogTable status={status} />
      {isAdmin && (
        <div class="buttons">
          <PromptButton prompts={prompts} prompt={takeSnapshot(status.id)} label="Take a snapshot" />
        </div>
      )}
    </>
  );
}

function AddForm({ status, prompts }: StatusProps & { readonly prompts: Prompts }) {
  const add = submitTo((field, form) => {
    const read = (name: string): string => field(name).trim();
    const member = { id: read('id'), raft: read('raft'), rpc: read('rpc'), http: read('http') };
    const prompt = addMember(member);
    const work = async (): Promise<string> => {
      const message = await prompt.work();
      form.reset();
      return message;
    };
    prompts.ask({ ...prompt, details: <JoinCommand status={status} member={member} />, work });
  });
  return (
    <form class="fields" onSubmit={add} data-unsaved="the node you entered">
      <Field label="Id" name="id" placeholder="node4" required />
      <Field label="Raft address" name="raft" placeholder="host4:8082" required />
      <Field label="RPC address" name="rpc" placeholder="host4:8081" required />
      <Field label="HTTP address" name="http" placeholder="host4:8080" required />
      <button type="submit" disabled={prompts.action.isBusy}>
        Add
      </button>
    </form>
  );
}
