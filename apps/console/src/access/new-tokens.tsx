/**
 * A node reveals a token only once. So new tokens are shown above every page until the user has
 * saved them, also above the sign-in that follows "Require credentials".
 */

import { createContext } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { CopyButton } from '../components.js';

export interface NewToken {
  readonly user: string;
  readonly label: string;
  readonly token: string;
  /** Who was signed in; null if the cluster required no credentials. */
  readonly creator: string | null;
}

export const ShowTokenContext = createContext<(token: NewToken) => void>(() => undefined);

interface NewTokensProps {
  readonly tokens: readonly NewToken[];
  /** Who is signed in now. While credentials are required, only its creator sees a token. */
  readonly viewer: string | null | undefined;
  readonly onChange: (tokens: readonly NewToken[]) => void;
}

export function NewTokens({ tokens, viewer, onChange }: NewTokensProps) {
  return (
    <>
      {tokens
        .filter(({ creator }) => creator === null || viewer === null || creator === viewer)
        .map((one) => (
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
