/** The parts of the pages that list locks, leases, quotas and watches. */

import type { ComponentChildren } from 'preact';
import { formatDuration } from '../../../../api/format/format-duration.js';
import { linkTo, useMediaQuery } from '../hooks.js';
import './store.css';

export interface Column<Row> {
  readonly name: string;
  readonly class?: 'number' | 'actions';
  readonly render: (row: Row) => ComponentChildren;
}

interface RecordsProps<Row> {
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly identify: (row: Row) => string;
}

/** More columns than these don't fit on a tablet. */
const TABLET_COLUMNS_MAX = 6;

/** A table; in a narrow window, each row becomes a card with labels. */
export function Records<Row>({ columns, rows, identify }: RecordsProps<Row>) {
  const isStacked = useMediaQuery(`(max-width: ${columns.length > TABLET_COLUMNS_MAX ? 63 : 46}rem)`);
  return (
    <div class="scroll">
      <table class={isStacked ? 'records stacked' : 'records'}>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.name} class={column.class}>
                {column.name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={identify(row)}>
              {columns.map((column) => (
                <td key={column.name} class={column.class} data-label={column.name}>
                  <div>{column.render(row)}</div>
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

interface GaugeProps {
  /** From 0 to 1. */
  readonly share: number;
  readonly level?: 'warning' | 'bad' | undefined;
  readonly children: ComponentChildren;
}

/** A figure above a bar. */
export function Gauge({ share, level, children }: GaugeProps) {
  return (
    <span class="gauge">
      <span>{children}</span>
      <span class={`share ${level ?? ''}`} style={{ '--share': Math.min(1, share) }} />
    </span>
  );
}

export const formatTimeLeft = (ms: number): string => (ms === 0 ? 'expiring' : formatDuration(ms));

interface PagerProps {
  readonly page: string;
  readonly params?: Readonly<Record<string, string>>;
  /** That of the page which is shown; empty on the first one. */
  readonly cursor: string;
  readonly next: string | null;
}

/** Cursors are part of the URL, so the back button leads to the previous page. */
export function Pager({ page, params = {}, cursor, next }: PagerProps) {
  if (cursor === '' && next === null) return null;
  return (
    <nav class="pager" aria-label="Pagination">
      {cursor !== '' && <a href={linkTo(page, params)}>First page</a>}
      {next !== null && <a href={linkTo(page, { ...params, cursor: next })}>Next page</a>}
    </nav>
  );
}
