/** The latest action's outcome stays at the window's edge, since its button may be anywhere. */

import { type ComponentChildren, createContext } from 'preact';
import { useCallback, useLayoutEffect, useState } from 'preact/hooks';

export interface Outcome {
  readonly message: string;
  readonly isError?: true;
}

export const ShowOutcomeContext = createContext<(outcome: Outcome | undefined) => void>(() => undefined);

interface OutcomeProviderProps {
  /** Changes with the URL. */
  readonly route: object;
  readonly children: ComponentChildren;
}

export function OutcomeProvider({ route, children }: OutcomeProviderProps) {
  const [outcome, setOutcome] = useState<Outcome & { readonly hash: string }>();
  const show = useCallback((next?: Outcome) => setOutcome(next && { ...next, hash: location.hash }), []);
  const dismiss = (): void => show();
  // An outcome stays on the URL where its action ended, which the action itself may have changed.
  useLayoutEffect(() => setOutcome((last) => (last?.hash === location.hash ? last : undefined)), [route]);
  const { message, isError = false } = outcome ?? {};
  return (
    <ShowOutcomeContext.Provider value={show}>
      {children}
      <div class={outcome && `outcome ${isError ? 'critical' : 'neutral'}`}>
        {/* Screen readers announce only changes of a status that was there before. */}
        <p role="status">{!isError && message}</p>
        {isError && (
          <p class="error" role="alert">
            {message}
          </p>
        )}
        {outcome && (
          <button type="button" class="inline" onClick={dismiss}>
            Dismiss
          </button>
        )}
      </div>
    </ShowOutcomeContext.Provider>
  );
}
