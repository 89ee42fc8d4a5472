/** Which calls were slow, and what the nodes measured meanwhile. */

import { formatDuration } from '../../../../api/format/format-duration.js';
import { formatSize } from '../../../../api/format/format-size.js';
import { describeMissingNodes } from '../../../../api/inspection/prefixes.js';
import {
  type SlowCallsResponse,
  type TableCell,
  tabulateSlowCalls,
} from '../../../../api/inspection/slow-calls.js';
import { call } from '../api.js';
import { Banner } from '../cluster/banners.js';
import { PolledAlert } from '../components.js';
import { clock, count } from '../format.js';
import { usePolled } from '../hooks.js';
import { Loading } from '../keys/parts.js';
import { Records } from './tables.js';

export function SlowCalls() {
  const read = (signal: AbortSignal) => call<SlowCallsResponse>('cluster/slow-calls', { signal });
  const { value, error } = usePolled(read, 5000);
  return (
    <>
      <h1>Slow calls</h1>
      <PolledAlert error={error} />
      {value === undefined && error === undefined && <Loading what="slow calls" />}
      <div class="banners" role="status">
        {value?.findings?.map(({ message, remedy }) => (
          <Banner key={message} level="warning" title={message}>
            <p class="muted">{remedy}</p>
          </Banner>
        ))}
      </div>
      {value && describeMissingNodes(value).map((text) => <p key={text}>Note: {text}.</p>)}
      {value && tabulateSlowCalls(value, (time) => clock(time).slice(0, 8)).map(renderTable)}
    </>
  );
}

function renderTable({ kind, title, head, rows }: ReturnType<typeof tabulateSlowCalls>[number]) {
  const columns = head.map((name, at) => ({
    name: name.charAt(0).toUpperCase() + name.slice(1),
    ...(typeof rows[0]?.[at] !== 'string' && { class: 'number' as const }),
    render: (row: number) => formatCell(rows[row]?.[at] ?? ''),
  }));
  return (
    <div key={kind}>
      <h2>{title}</h2>
      {rows.length > 0 && <Records columns={columns} rows={[...rows.keys()]} identify={String} />}
    </div>
  );
}

function formatCell(cell: TableCell): string {
  if (typeof cell !== 'object') return typeof cell === 'number' ? count(cell) : cell;
  return 'ms' in cell ? formatDuration(cell.ms) : formatSize(cell.bytes);
}
