import { useState } from 'preact/hooks';
import { focusElement } from '../focus.js';
import { goTo, linkTo, type Route } from '../hooks.js';
import { Field, submitTo } from '../components.js';
import { useRights } from '../rights.js';
import { Detail } from './detail.js';
import { LiveChanges } from './changes.js';
import { FolderActions } from './folder/folder-actions.js';
import { LatestChanges } from './folder/latest-changes.js';
import { KeyList } from './list/key-list.js';
import type { ListScope } from './list/listing.js';
import { SearchResults } from './list/search-results.js';
import { readSeparator, SeparatorField } from './list/separator.js';
import { useListing } from './list/use-listing.js';
import { Escaped } from './parts.js';
import { WildcardNotice } from './wildcard.js';

/** Lists, shows and edits keys. Prefix, search text and key are part of the URL. */
export function Keys({ route, signIns }: { readonly route: Route; readonly signIns: number }) {
  const prefix = route.params.get('prefix') ?? '';
  const contains = route.params.get('contains') ?? '';
  const key = route.params.get('key') ?? undefined;
  const isNew = route.params.has('new');
  const [reloads, setReloads] = useState(0);
  const reload = (): void => setReloads((before) => before + 1);
  // Another token or a changed role may allow other keys.
  const { readScope } = useRights();
  const round = `${reloads} ${signIns} ${readScope}`;
  const [separator, setSeparator] = useState(readSeparator);
  const loaded = useListing({ prefix, separator }, round, contains === '');
  const isListEmpty = contains === '' && loaded.isLoading !== true && loaded.listing?.rows.length === 0;
  const showList = (): void => {
    reload();
    goTo('keys', { prefix, contains });
  };
  const search = submitTo((field) => {
    reload();
    goTo('keys', { prefix: field('prefix'), contains: field('text') });
  });
  return (
    <>
      <Title prefix={prefix} />
      <form class="fields" role="search" onSubmit={search}>
        <Field label="Keys with prefix" name="prefix" defaultValue={prefix} key={`prefix ${prefix}`} />
        <Field label="Name contains" name="text" defaultValue={contains} key={`contains ${contains}`} />
        <SeparatorField separator={separator} onChange={setSeparator} />
        <button type="submit">Show</button>
      </form>
      <WildcardNotice prefix={prefix} />
      <div class="folder-head">
        <Breadcrumbs prefix={prefix} separator={separator} />
        {contains === '' && <FolderActions key={prefix} loaded={loaded} onDeleted={showList} />}
      </div>
      <div class="columns">
        <section class="key-list" aria-label="Keys" onClick={refocusDetail}>
          {contains === '' ? (
            <KeyList loaded={loaded} selected={key} />
          ) : (
            <SearchResults
              key={JSON.stringify([prefix, contains, round])}
              prefix={prefix}
              contains={contains}
              selected={key}
            />
          )}
          <LiveChanges key={readScope} prefix={prefix} isListEmpty={isListEmpty} reloadList={reload} />
          {contains === '' && (
            <LatestChanges
              key={prefix}
              prefix={prefix}
              separator={separator}
              round={round}
              onChanged={reload}
            />
          )}
        </section>
        {(key !== undefined || isNew) && (
          <Detail
            key={key ?? ''}
            name={key}
            suggestedKey={prefix}
            onSaved={(name) => {
              reload();
              goTo('keys', { prefix, contains, key: name });
            }}
            onDeleted={showList}
          />
        )}
      </div>
    </>
  );
}

/** The link of the key that is already open doesn't change the URL, so it has to move the focus. */
function refocusDetail({ target }: MouseEvent): void {
  const detail = document.querySelector<HTMLElement>('.detail');
  if (detail !== null && target instanceof Element && target.closest('[aria-current]') !== null)
    focusElement(detail);
}

function Title({ prefix }: { readonly prefix: string }) {
  const { mayWriteBelow } = useRights();
  return (
    <div class="keys-title">
      <h1>Keys</h1>
      {mayWriteBelow(prefix) && (
        <button type="button" onClick={() => goTo('keys', { prefix, new: '1' })}>
          New key
        </button>
      )}
    </div>
  );
}

/** Links to each part of the prefix. */
function Breadcrumbs({ prefix, separator }: ListScope) {
  const parts = prefix
    .split(separator)
    .map((name, at, all) => (at < all.length - 1 ? name + separator : name))
    .filter((part) => part !== '');
  return (
    <nav class="breadcrumbs" aria-label="Prefix">
      <a href="#/keys">all keys</a>
      {parts.map((part, at) => {
        const until = parts.slice(0, at + 1).join('');
        return (
          <a key={until} href={linkTo('keys', { prefix: until })}>
            <Escaped text={part} />
          </a>
        );
      })}
    </nav>
  );
}
