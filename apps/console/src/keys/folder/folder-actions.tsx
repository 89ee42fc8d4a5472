/** Exports or deletes all keys with a prefix. */

import { useEffect, useRef, useState } from 'preact/hooks';
import type { DeletePrefixResponse } from '../../../../../api/types.js';
import { call, saveFile } from '../../api.js';
import { ActionButton } from '../../components.js';
import { type Prompt, PromptButton, PromptDialog, usePrompts } from '../../prompt.js';
import { useRights } from '../../rights.js';
import { escapeKey } from '../escapes.js';
import { countListed, type Listing } from '../list/listing.js';
import type { LoadedListing } from '../list/use-listing.js';
import { plural } from '../parts.js';
import { exportKeys, nameFile } from './export.js';

/** A large folder is deleted in many steps. */
const DELETE_TIMEOUT_MS = 60_000;

interface FolderActionsProps {
  readonly loaded: LoadedListing;
  readonly onDeleted: () => void;
}

export function FolderActions({ loaded: { prefix, separator, listing }, onDeleted }: FolderActionsProps) {
  const { mayWriteAll } = useRights();
  const prompts = usePrompts();
  const { exported, save, stop } = useExport(prefix);
  return (
    <>
      {listing !== undefined && listing.rows.length > 0 && (
        <div class="buttons">
          {exported === undefined ? (
            <ActionButton action={prompts.action} work={save}>
              Export
            </ActionButton>
          ) : (
            <button type="button" onClick={stop}>
              Stop the export ({plural(exported, 'key')})
            </button>
          )}
          {/* Without the separator, "app" would take "apple" with it. */}
          {prefix.endsWith(separator) && mayWriteAll(prefix) && (
            <PromptButton prompts={prompts} prompt={deleteFolder(prefix, listing, onDeleted)} />
          )}
        </div>
      )}
      <PromptDialog prompts={prompts} />
    </>
  );
}

/** `exported` counts the keys while an export is running. Leaving the folder stops it. */
function useExport(prefix: string) {
  const [exported, setExported] = useState<number>();
  const running = useRef(new AbortController());
  const stop = (): void => running.current.abort();
  useEffect(() => stop, []);
  const save = async (): Promise<string> => {
    running.current = new AbortController();
    const { signal } = running.current;
    setExported(0);
    try {
      const { file, keys } = await exportKeys(prefix, signal, setExported);
      saveFile(file, nameFile(prefix));
      return `Exported ${plural(keys, 'key')}.`;
    } catch (error) {
      if (signal.aborted) return 'The export was stopped, and nothing was saved.';
      throw error;
    } finally {
      setExported(undefined);
    }
  };
  return { exported, save, stop };
}

function deleteFolder(prefix: string, listing: Listing, onDeleted: () => void): Prompt {
  const { keys, isWhole } = countListed(listing);
  return {
    action: 'Delete folder',
    title: `Delete ${escapeKey(prefix)}?`,
    effect:
      `It had ${isWhole ? '' : 'at least '}${plural(keys, 'key')} when it was listed. This ` +
      'deletes every key in it, at any depth, including keys written since then.',
    isDangerous: true,
    async work() {
      const signal = AbortSignal.timeout(DELETE_TIMEOUT_MS);
      const { deleted } = await call<DeletePrefixResponse>('kv', {
        method: 'DELETE',
        query: { prefix },
        signal,
      });
      onDeleted();
      return `Deleted ${plural(deleted, 'key')}.`;
    },
  };
}
