/**
 * Asks before input is dropped. An element takes part with the attribute `data-unsaved`, whose text
 * completes "Discard …?". A form counts only while a field differs from its default, so reset it
 * after saving.
 */

function isEdited(form: HTMLFormElement): boolean {
  const fields = form.querySelectorAll<HTMLInputElement | HTMLTextAreaElement>('input, textarea');
  // A text area turns all line breaks into line feeds.
  return [...fields].some(({ value, defaultValue }) => value !== defaultValue.replace(/\r\n?/g, '\n'));
}

function listUnsaved(selector: string): readonly string[] {
  return [...document.querySelectorAll<HTMLElement>(`${selector}[data-unsaved]`)]
    .filter((element) => !(element instanceof HTMLFormElement) || isEdited(element))
    .map(({ dataset }) => dataset['unsaved'] ?? '');
}

/** True if the elements that match hold nothing unsaved, or the user agrees to lose it. */
export function confirmDiscard(selector: 'form' | '*'): boolean {
  const unsaved = listUnsaved(selector);
  return unsaved.length === 0 || confirm(`Discard ${unsaved.join(' and ')}?`);
}

/** Makes the browser ask before it closes or reloads the tab. */
export function guardUnload(event: BeforeUnloadEvent): void {
  if (listUnsaved('*').length > 0) event.preventDefault();
}
