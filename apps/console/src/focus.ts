/**
 * A browser drops the focus when its element is disabled or removed, as a button is by its own
 * action. This gives the focus back to that element, or to whatever has taken its place.
 */

interface Place {
  readonly parent: HTMLElement;
  readonly index: number;
}

export function keepFocus(root: HTMLElement): void {
  let last: { readonly element: HTMLElement; readonly places: readonly Place[] } | undefined;
  root.addEventListener('focusin', ({ target }) => {
    // When a dialog closes, the focus belongs to the button that opened it.
    if (target instanceof HTMLElement && target.closest('dialog') === null)
      last = { element: target, places: listPlaces(target) };
  });
  // A click beside all controls drops the focus on purpose.
  addEventListener('pointerdown', ({ target }) => {
    if (target instanceof Element && target.closest('a, button, dialog') === null) last = undefined;
  });
  new MutationObserver(() => {
    if (last === undefined || document.activeElement !== document.body) return;
    if (last.element.isConnected) last.element.focus({ preventScroll: true });
    else last.places.some(focusPlace);
  }).observe(root, { subtree: true, childList: true, attributeFilter: ['disabled'] });
}

/** The positions of an element and of its ancestors, from the inside out. */
function listPlaces(element: HTMLElement): readonly Place[] {
  const parent = element.parentElement;
  return parent === null
    ? []
    : [{ parent, index: [...parent.children].indexOf(element) }, ...listPlaces(parent)];
}

function focusPlace({ parent, index }: Place): boolean {
  const element = parent.children[index] ?? parent.lastElementChild;
  return parent.isConnected && element instanceof HTMLElement && focusElement(element);
}

/** Also focuses a row or a section, so that Tab continues there. False if it is hidden. */
export function focusElement(element: HTMLElement): boolean {
  if (element.tabIndex < 0) {
    element.tabIndex = -1;
    element.addEventListener('blur', () => element.removeAttribute('tabindex'), { once: true });
  }
  element.focus({ preventScroll: true });
  return document.activeElement === element;
}
