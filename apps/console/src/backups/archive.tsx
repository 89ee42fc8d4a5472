/** What the target of the backups holds. */

import { useState } from 'preact/hooks';
import { formatDuration } from '../../../../api/format/format-duration.js';
import { formatSize } from '../../../../api/format/format-size.js';
import type { ArchiveInfo, BackupMoment } from '../../../../api/backups.js';
import { age, count, dateTime } from '../format.js';

const FULL_BACKUPS_SHOWN = 5;

/** A bar from the oldest moment that can be restored to the newest. */
export function Coverage({ archive: { spans, gaps, fullBackups } }: { readonly archive: ArchiveInfo }) {
  const [first, last] = [spans[0]?.from, spans.at(-1)?.to];
  if (first === undefined || last === undefined) return null;
  const isOpen = gaps.at(-1)?.before === null;
  const startMs = Date.parse(first.time);
  const endMs = Math.max(isOpen ? Date.now() : Date.parse(last.time), startMs + 1);
  const share = (moment: BackupMoment | null): number =>
    moment === null ? 100 : (100 * (Date.parse(moment.time) - startMs)) / (endMs - startMs);
  return (
    <section aria-label="Coverage">
      <div class="heading">
        <h2>What can be restored</h2>
        <small class="coverage-legend">
          <span class="span">any point in time</span>
          <span class="full">full backup</span>
          {gaps.length > 0 && <span class="gap">gap</span>}
        </small>
      </div>
      <div class="coverage" aria-hidden="true">
        {gaps.map(({ after, before }) => (
          <i
            key={after.revision}
            class="gap"
            style={{ left: `${share(after)}%`, right: `${100 - share(before)}%` }}
          />
        ))}
        {fullBackups.map((full) => (
          <i key={full.name} class="full" style={{ left: `${share(full)}%` }} title={dateTime(full.time)} />
        ))}
      </div>
      <small class="coverage-axis">
        <time>{dateTime(first.time)}</time>
        <time>{isOpen ? 'now' : dateTime(last.time)}</time>
      </small>
    </section>
  );
}

export function Gaps({ gaps }: Pick<ArchiveInfo, 'gaps'>) {
  if (gaps.length === 0) return null;
  return (
    <section aria-label="Gaps">
      <div class="heading">
        <h2>Gaps</h2>
        <small>you can't restore to a time within a gap</small>
      </div>
      <div class="scroll">
        <table class="names">
          <thead>
            <tr>
              <th>After</th>
              <th>Before</th>
              <th class="number">Length</th>
            </tr>
          </thead>
          <tbody>
            {gaps.toReversed().map(({ after, before }) => (
              <tr key={after.revision}>
                <td>
                  <Moment moment={after} />
                </td>
                <td>{before === null ? 'the next full backup' : <Moment moment={before} />}</td>
                <td class="number">
                  {formatDuration(
                    Math.max(0, (before ? Date.parse(before.time) : Date.now()) - Date.parse(after.time)),
                  )}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

function Moment({ moment: { time, revision } }: { readonly moment: BackupMoment }) {
  return (
    <>
      {dateTime(time)} <small class="minor">revision {revision}</small>
    </>
  );
}

export function FullBackups({ fullBackups }: Pick<ArchiveInfo, 'fullBackups'>) {
  const [showsAll, setShowsAll] = useState(false);
  const shown = (showsAll ? fullBackups : fullBackups.slice(-FULL_BACKUPS_SHOWN)).toReversed();
  return (
    <section aria-label="Full backups">
      <div class="heading">
        <h2>Full backups</h2>
      </div>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Taken</th>
              <th class="minor">Age</th>
              <th class="number minor">Revision</th>
              <th class="number">Size</th>
            </tr>
          </thead>
          <tbody>
            {shown.map((full) => (
              <tr key={full.name} title={full.name}>
                <td>{dateTime(full.time)}</td>
                <td class="minor">{age(full.time)}</td>
                <td class="number minor">{full.revision}</td>
                <td class="number">{formatSize(full.bytes)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {shown.length < fullBackups.length && (
        <button type="button" onClick={() => setShowsAll(true)}>
          Show all {count(fullBackups.length)}
        </button>
      )}
    </section>
  );
}
