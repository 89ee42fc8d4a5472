import { Charts, useRange } from '../charts/charts.js';
import { useVitals } from '../charts/vitals.js';
import { count } from '../format.js';
import { QueueBanners } from '../queues/banners.js';
import { useRights } from '../rights.js';
import { QuotaBanner } from '../store/quotas.js';
import { Banners } from './banners.js';
import { Diagram } from './diagram.js';
import { Fact } from './fact.js';
import { MemberTable } from './member-table.js';
import { NodeName } from './node-name.js';
import type { StatusProps } from './status.js';

export function Overview({ status }: StatusProps) {
  const { isAdmin, readsAny } = useRights();
  const range = useRange();
  const vitals = useVitals(range.ms);
  const keys = vitals?.get(status.id)?.samples.at(-1)?.keys;
  // Without a leader, queues and quotas can't be read, and one banner says why.
  const hasLeader = status.leaderId !== null;
  return (
    <>
      <h1>Overview</h1>
      <Banners status={status}>
        {(alarms) => (
          <>
            {readsAny && hasLeader && <QueueBanners />}
            {isAdmin && hasLeader && <QuotaBanner alarms={alarms} />}
          </>
        )}
      </Banners>
      <section class="columns">
        <Diagram status={status} />
        <dl class="facts">
          <Fact name="Leader">{status.leaderId === null ? 'none' : <NodeName id={status.leaderId} />}</Fact>
          <Fact name="Term">{count(status.term)}</Fact>
          <Fact name="Keys">{keys === undefined ? undefined : count(keys)}</Fact>
          <Fact name="Commit index">{count(status.commitIndex)}</Fact>
          <Fact name="Answered by">
            <NodeName id={status.id} />
          </Fact>
          <Fact name="Version">{status.version}</Fact>
        </dl>
      </section>
      <MemberTable status={status} />
      <Charts vitals={vitals} range={range} />
    </>
  );
}
