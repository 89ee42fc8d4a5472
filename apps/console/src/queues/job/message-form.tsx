/** Sends a job a message that it waits for. */

import type { SendResponse } from '../../../../../api/types/queues.js';
import { call } from '../../api.js';
import { Field, submitTo } from '../../components.js';
import type { Action } from '../../hooks.js';
import { escapeKey } from '../../keys/escapes.js';

const OUTCOMES: Readonly<Record<SendResponse['state'], string>> = {
  sent: 'Sent the message.',
  duplicate: 'The job already has that message: nothing was changed.',
  missing: 'That job has already finished: nothing was changed.',
};

interface MessageFormProps {
  readonly queue: string;
  readonly id: string;
  readonly name: string;
  readonly action: Action;
}

export function MessageForm({ queue, id, name, action }: MessageFormProps) {
  const send = async (text: string, form: HTMLFormElement): Promise<string> => {
    const body = { key: queue, id, name, value: text === '' ? 'null' : text };
    const { state } = await call<SendResponse>('queue/send', { method: 'POST', body });
    if (state === 'sent') form.reset();
    return OUTCOMES[state];
  };
  return (
    <form
      class="fields job-message"
      data-unsaved="the message you entered"
      onSubmit={submitTo((field, form) => action.run(() => send(field('value'), form)))}
    >
      <Field
        label={`Message ${escapeKey(name)}, as JSON`}
        name="value"
        placeholder="null"
        onInput={({ currentTarget }) => checkJson(currentTarget)}
      />
      <button type="submit" disabled={action.isBusy}>
        Send
      </button>
    </form>
  );
}

/** A message can't be taken back, so the browser must not submit a mistyped one. */
function checkJson(input: HTMLInputElement): void {
  try {
    if (input.value !== '') JSON.parse(input.value);
    input.setCustomValidity('');
  } catch {
    input.setCustomValidity('Enter JSON, such as "yes" or {"approved": true}.');
  }
}
