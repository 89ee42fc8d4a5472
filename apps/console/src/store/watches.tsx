/** The open watches of all nodes, by client. */

import type { ClientWatches, WatchesResponse, WatchTarget } from '../../../../api/inspection/watches.js';
import { call } from '../api.js';
import { NodeName } from '../cluster/node-name.js';
import { PolledAlert } from '../components.js';
import { count } from '../format.js';
import { usePolled } from '../hooks.js';
import { Escaped, KeyLink, Loading, PrefixLink } from '../keys/parts.js';
import { type Column, Records } from './tables.js';

/** Every node goes through all of its watches for each answer. */
const POLL_MS = 3_000;

type Row = ClientWatches & { readonly node: string };

export function Watches() {
  const { value, error } = usePolled(
    (signal) => call<WatchesResponse>('cluster/watches', { signal }),
    POLL_MS,
  );
  return (
    <>
      <h1>Watches</h1>
      <PolledAlert error={error} />
      {value === undefined ? error === undefined && <Loading what="watches" /> : <WatchList {...value} />}
    </>
  );
}

function WatchList({ nodes, unreachable = [] }: WatchesResponse) {
  const rows = nodes
    .flatMap(({ id, clients }) => clients.map((client): Row => ({ ...client, node: id })))
    .sort((one, other) => other.watches - one.watches);
  const omitted = nodes.reduce((sum, { clientCount, clients }) => sum + clientCount - clients.length, 0);
  const counts = [
    ...nodes.filter(({ watches }) => watches > 0).map(({ id, watches }) => `${count(watches)} on ${id}`),
    ...unreachable.map((id) => `unknown on ${id}`),
  ];
  const identify = ({ node, address, client }: Row): string => JSON.stringify([node, address, client]);
  return (
    <>
      <p class="muted">Open watches: {counts.length === 0 ? 'none' : counts.join(', ')}.</p>
      {rows.length === 0 ? (
        <p class="empty">No active watches.</p>
      ) : (
        <Records columns={COLUMNS} rows={rows} identify={identify} />
      )}
      {omitted > 0 && <p class="muted">Clients with fewer watches are not shown ({count(omitted)}).</p>}
    </>
  );
}

const COLUMNS: readonly Column<Row>[] = [
  {
    name: 'Client',
    render: ({ client, address }) => (
      <>
        {client ?? address ?? 'the embedding application'}
        {client !== undefined && <small class="line">{address}</small>}
      </>
    ),
  },
  { name: 'Node', render: ({ node }) => <NodeName id={node} /> },
  {
    name: 'Watches',
    class: 'number',
    render: ({ watches, lagging }) => (
      <>
        {count(watches)}
        {lagging > 0 && <small class="line lagging">{count(lagging)} behind</small>}
      </>
    ),
  },
  {
    name: 'Watching',
    render: ({ targets, targetCount }) => (
      <ul>
        {targets.map(({ watches, ...target }) => (
          <li key={JSON.stringify(target)}>
            <Target target={target} /> {watches > 1 && <span class="muted">× {count(watches)}</span>}
          </li>
        ))}
        {targetCount > targets.length && (
          <li class="muted">and {count(targetCount - targets.length)} more</li>
        )}
      </ul>
    ),
  },
];

function Target({ target }: { readonly target: WatchTarget }) {
  if ('key' in target) return <KeyLink name={target.key} />;
  if ('prefix' in target)
    return (
      <>
        <PrefixLink prefix={target.prefix} /> {target.prefix !== '' && <span class="tag">prefix</span>}
      </>
    );
  return (
    <>
      <span class="muted">from</span> <Escaped text={target.start} />{' '}
      <span class="muted">{target.end === undefined ? 'on' : 'to'}</span> <Escaped text={target.end ?? ''} />
    </>
  );
}
