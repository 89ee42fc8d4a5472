import { formatDuration } from '../../../../api/format/format-duration.js';
import { formatSize } from '../../../../api/format/format-size.js';
import type { CallStats, EventsResponse } from '../../../../api/observability.js';
import type { MemberStatus, SnapshotInfo } from '../../../../api/types.js';
import { call } from '../api.js';
import { Charts, useRange } from '../charts/charts.js';
import { useVitals, type KnownVitals } from '../charts/vitals.js';
import { Banners } from '../cluster/banners.js';
import { Fact } from '../cluster/fact.js';
import { CONDITION_TEXT, conditionOf } from '../cluster/health.js';
import { NodeName, nodeStyle } from '../cluster/node-name.js';
import type { StatusProps } from '../cluster/status.js';
import { PolledAlert } from '../components.js';
import { EventLine } from '../events/events.js';
import { count } from '../format.js';
import { linkTo, usePolled, useRoute } from '../hooks.js';
import { PromptButton, PromptDialog, usePrompts } from '../prompt.js';
import { useRights } from '../rights.js';
import { useMemberActions } from './changes.js';
import { describeLogRange } from './logs.js';

const EVENTS_POLL_MS = 3_000;
/** Of all nodes together. */
const EVENTS_FETCHED = 300;
const EVENTS_SHOWN = 8;

/** Everything about one node, whose id is part of the URL. */
export function NodePage({ status }: StatusProps) {
  const id = useRoute().params.get('id') ?? status.id;
  const { isAdmin, readsAll } = useRights();
  const range = useRange();
  const vitals = useVitals(range.ms);
  const prompts = usePrompts();
  const listActions = useMemberActions(status, prompts);
  const member = status.members.find((one) => one.id === id);
  if (member === undefined)
    return (
      <>
        <h1>{id}</h1>
        <p class="muted">
          This node is not one of the <a href="#/members">members</a> of the cluster.
        </p>
      </>
    );
  const condition = conditionOf(member, status.leaderId !== null);
  const own = vitals?.get(id);
  return (
    <>
      <div class="heading">
        <h1>
          <span class="node-name" style={nodeStyle(id)}>
            {id}
          </span>{' '}
          <span class={`state ${condition}`}>{CONDITION_TEXT[condition]}</span>
        </h1>
        <NodeChoice status={status} current={id} />
      </div>
      <Banners status={status} node={id} />
      <NodeFacts member={member} vitals={own} />
      {isAdmin && (
        <div class="buttons">
          {listActions(member).map((one) => (
            <PromptButton key={one.title} prompts={prompts} prompt={one} />
          ))}
        </div>
      )}
      <PromptDialog prompts={prompts} />
      <Charts vitals={vitals} range={range} node={id} />
      <Calls calls={own?.calls ?? []} />
      <Snapshots snapshots={own?.status?.snapshots ?? []} />
      {readsAll && <RecentEvents id={id} />}
    </>
  );
}

function NodeChoice({ status, current }: StatusProps & { readonly current: string }) {
  const { params } = useRoute();
  const ids = status.members.map(({ id }) => id).sort();
  return (
    <nav class="choice" aria-label="Nodes">
      {ids.map((id) => (
        <a
          key={id}
          class="legend"
          style={nodeStyle(id)}
          href={linkTo('node', { ...Object.fromEntries(params), id })}
          aria-current={id === current ? 'true' : undefined}
        >
          {id}
        </a>
      ))}
    </nav>
  );
}

/** In a narrow window, an address wraps before its port instead of within it. */
function breakAtPort(address: string | undefined) {
  if (address === undefined) return undefined;
  const at = address.lastIndexOf(':');
  return (
    <>
      {address.slice(0, at)}
      <wbr />
      {address.slice(at)}
    </>
  );
}

interface FactsProps {
  readonly member: MemberStatus;
  readonly vitals: KnownVitals | undefined;
}

/** The member is the leader's view of the node; the status is its own. */
function NodeFacts({ member, vitals }: FactsProps) {
  const { role, voter, lagEntries, lastContactMs, version } = member;
  const status = vitals?.status;
  const history = status?.history;
  const heard = role === 'leader' || lastContactMs === null ? undefined : formatDuration(lastContactMs);
  return (
    <dl class="facts cards">
      <Fact name="Role" note={status && `in term ${count(status.term)}`}>
        {voter ? (status?.role ?? 'voter') : 'learner'}
      </Fact>
      <Fact name="Uptime">{status && formatDuration(status.uptimeMs)}</Fact>
      <Fact name="Version" note={status?.engine && `with ${status.engine}`}>
        {version ?? status?.version}
      </Fact>
      <Fact name="Behind the leader" note={heard && `last contact ${heard} ago`}>
        {lagEntries === null || role === 'leader'
          ? undefined
          : `${count(lagEntries)} ${lagEntries === 1 ? 'entry' : 'entries'}`}
      </Fact>
      <Fact name="Applied index">{status && count(status.lastApplied)}</Fact>
      <Fact name="Log" note={status?.log && `${formatSize(status.log.bytes)}; ${status.log.reason}`}>
        {status && describeLogRange(status)}
      </Fact>
      <Fact name="History">
        {history && `${formatSize(history.bytes)} of ${formatSize(history.bytesMax)}`}
      </Fact>
      <Fact name="State format">{status?.stateFormat}</Fact>
      <Fact name="HTTP address">{breakAtPort(member.http)}</Fact>
      <Fact name="etcd address">{breakAtPort(member.etcd)}</Fact>
      <Fact name="Raft address">{breakAtPort(member.raft)}</Fact>
      <Fact name="RPC address">{breakAtPort(member.rpc)}</Fact>
    </dl>
  );
}

function Calls({ calls }: { readonly calls: readonly CallStats[] }) {
  if (calls.length === 0) return null;
  const rows = calls
    .map((stats) => ({ ...stats, name: stats.isHeartbeat ? 'Heartbeat' : stats.type }))
    .sort((a, b) => (`${a.to} ${a.name}` < `${b.to} ${b.name}` ? -1 : 1));
  return (
    <section aria-label="Calls">
      <div class="heading">
        <h2>Calls to other nodes</h2>
        <small>since the node started</small>
      </div>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>To</th>
              <th>Call</th>
              <th class="number minor">Count</th>
              <th class="number">Failed</th>
              <th class="number minor">p50</th>
              <th class="number">p99</th>
            </tr>
          </thead>
          <tbody>
            {rows.map(({ to, name, calls: total, errors, p50Ms, p99Ms }) => (
              <tr key={`${to} ${name}`}>
                <td class="wraps">
                  <NodeName id={to} />
                </td>
                <td>{name}</td>
                <td class="number minor">{count(total)}</td>
                <td class="number">{count(errors)}</td>
                <td class="number minor">{formatDuration(p50Ms)}</td>
                <td class="number">{formatDuration(p99Ms)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

function Snapshots({ snapshots }: { readonly snapshots: readonly SnapshotInfo[] }) {
  if (snapshots.length === 0) return null;
  return (
    <section aria-label="Snapshots">
      <div class="heading">
        <h2>Snapshots on disk</h2>
      </div>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Up to index</th>
              <th class="number">Term</th>
              <th class="number">Size</th>
            </tr>
          </thead>
          <tbody>
            {snapshots.toReversed().map((snapshot) => (
              <tr key={snapshot.id}>
                <td>{count(snapshot.index)}</td>
                <td class="number">{count(snapshot.term)}</td>
                <td class="number">{formatSize(snapshot.bytes)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

function RecentEvents({ id }: { readonly id: string }) {
  const query = { limit: EVENTS_FETCHED, calls: false };
  const { value, error } = usePolled(
    (signal) => call<EventsResponse>('cluster/events', { query, signal }),
    EVENTS_POLL_MS,
  );
  const events = value?.events.filter(({ node }) => node === id).slice(-EVENTS_SHOWN) ?? [];
  if (events.length === 0) return <PolledAlert error={error} />;
  return (
    <section aria-label="Recent events">
      <div class="heading">
        <h2>Recent events</h2>
        <a href={linkTo('events', { node: id })}>All events for this node</a>
      </div>
      <ol class="timeline">
        {events.toReversed().map((event) => (
          <EventLine key={event.id} event={event} />
        ))}
      </ol>
    </section>
  );
}
