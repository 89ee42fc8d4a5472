/**
 * A node reveals a token only once. So new tokens are shown above every page until the user has
 * saved them, also above the sign-in that follows "Require credentials".
 */

import { createContext } from 'preact';
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import { CopyButton } from '../components.js';

export interface NewToken {
  readonly user: string;
  readonly label: string;
  readonly token: string;
  /** Who may see it: the user who created it, or null if the cluster required no credentials. */
  readonly owner: string | null;
}

export const ShowTokenContext = createContext<(token: NewToken) => void>(() => undefined);

interface NewTokensProps {
  readonly tokens: readonly NewToken[];
  /** Who is signed in now. Null if no credentials are required, undefined during the sign-in. */
  readonly viewer: string | null | undefined;
  readonly onChange: (tokens: readonly NewToken[]) => void;
}

export function NewTokens({ tokens, viewer, onChange }: NewTokensProps) {
  // Whoever signs in may not be the one who created a token anonymously, so it passes to its user.
  useLayoutEffect(() => {
    if (typeof viewer === 'string') onChange(tokens.map((one) => ({ ...one, owner: one.owner ?? one.user })));
  }, [viewer]);
  const isShown = ({ owner, user }: NewToken): boolean =>
    viewer === undefined ? owner === null : viewer === null || viewer === (owner ?? user);
  return (
    <>
      {viewer === undefined && tokens.some(isShown) && (
        <p>Save these tokens before you sign in. Afterwards, you will see only your own.</p>
      )}
      {tokens.filter(isShown).map((one) => (
        <TokenNotice
          key={one.token}
          {...one}
          onSaved={() => onChange(tokens.filter((other) => other !== one))}
        />
      ))}
    </>
  );
}

function TokenNotice({ user, label, token, onSaved }: NewToken & { readonly onSaved: () => void }) {
  const notice = useRef<HTMLParagraphElement>(null);
  useEffect(() => {
    notice.current?.scrollIntoView({ block: 'nearest' });
  }, []);
  return (
    <p class="notice" role="status" ref={notice} data-unsaved={`${user}'s new token`}>
      New token for {user}
      {label !== '' && ` (${label})`} (it won't be shown again): <code>{token}</code>{' '}
      <CopyButton text={token} />{' '}
      <button type="button" onClick={onSaved}>
        I have saved it
      </button>
    </p>
  );
}
