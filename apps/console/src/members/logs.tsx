import { formatSize } from '../../../../api/format/format-size.js';
import type { StatusResponse } from '../../../../api/types.js';
import { useVitals } from '../charts/vitals.js';
import { nodeStyle } from '../cluster/node-name.js';
import type { StatusProps } from '../cluster/status.js';
import { count } from '../format.js';

export function describeLogRange({ firstLogIndex, lastLogIndex }: StatusResponse): string {
  return firstLogIndex > lastLogIndex ? 'empty' : `${count(firstLogIndex)} to ${count(lastLogIndex)}`;
}

function describeLastSnapshot({ snapshots }: StatusResponse): string {
  const last = snapshots.at(-1);
  return last === undefined ? 'none yet' : `${formatSize(last.bytes)} at index ${count(last.index)}`;
}

/** The last snapshot and the log of each member, as it reports them. */
export function LogTable({ status }: StatusProps) {
  const vitals = useVitals(0);
  const rows = status.members.map(({ id }) => ({ id, own: vitals?.get(id)?.status }));
  return (
    <div class="scroll">
      <table aria-label="Snapshots and logs">
        <thead>
          <tr>
            <th>Node</th>
            <th>Last snapshot</th>
            <th>Log entries</th>
            <th class="number minor">Log size</th>
            <th class="minor">Kept because</th>
          </tr>
        </thead>
        <tbody>
          {rows.map(({ id, own }) => (
            <tr key={id}>
              <td class="wraps">
                <span class="node-name" style={nodeStyle(id)}>
                  {id}
                </span>
              </td>
              <td class="wraps">{own ? describeLastSnapshot(own) : '–'}</td>
              <td class="wraps">{own ? describeLogRange(own) : '–'}</td>
              <td class="number minor">{own?.log ? formatSize(own.log.bytes) : '–'}</td>
              <td class="wraps minor">{own?.log?.reason ?? '–'}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
