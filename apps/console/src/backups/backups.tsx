import { quote } from 'shlex';
import { formatDuration } from '../../../../api/format/format-duration.js';
import { formatSize } from '../../../../api/format/format-size.js';
import { BACKUP_LAG_WARNING_MS, type BackupsResponse } from '../../../../api/backups.js';
import { call, download } from '../api.js';
import { Banner } from '../cluster/banners.js';
import { Fact } from '../cluster/fact.js';
import { NodeName } from '../cluster/node-name.js';
import { PolledAlert } from '../components.js';
import { age, count, dateTime } from '../format.js';
import { usePolled } from '../hooks.js';
import { type Prompt, PromptButton, PromptDialog, usePrompts } from '../prompt.js';
import { Coverage, FullBackups, Gaps } from './archive.js';
import './backups.css';

const POLL_MS = 2_000;

const DOWNLOAD: Prompt = {
  action: 'Download',
  title: 'Download a backup',
  effect: 'A file with the current state of the whole store. Use kv restore to start a new cluster from it.',
  async work() {
    await download('snapshot', `quorumkv-${new Date().toISOString().slice(0, 10)}.snap`);
    return 'Backup saved.';
  },
};

/** Whether automatic backups work, and which moments they can restore. */
export function Backups() {
  const { value, error } = usePolled((signal) => call<BackupsResponse>('backups', { signal }), POLL_MS);
  const prompts = usePrompts();
  return (
    <>
      <div class="heading">
        <h1>Backups</h1>
        <PromptButton prompts={prompts} prompt={DOWNLOAD} label="Download a backup" />
      </div>
      <PromptDialog prompts={prompts} />
      <PolledAlert error={error} />
      {value !== undefined && error === undefined && (
        <div class="banners" role="status">
          <StateBanner backups={value} />
        </div>
      )}
      {value !== undefined &&
        (value.target === null ? <Setup /> : <Details backups={value} target={value.target} />)}
    </>
  );
}

interface BackupsProps {
  readonly backups: BackupsResponse;
}

function StateBanner({ backups: { state, error, lagMs, archive } }: BackupsProps) {
  const behind = lagMs > 0 && `Changes from the last ${formatDuration(lagMs)} can't be restored yet.`;
  switch (state) {
    case 'off':
      return (
        <Banner level="warning" title="Automatic backups are off.">
          Replication does not protect against the loss of all nodes, or against deleting the wrong keys.
        </Banner>
      );
    case 'failing':
      return (
        <Banner level="critical" title="Backups are failing.">
          {behind} The leader keeps trying, and will catch up when the target works again.
          <p class="muted">{error}</p>
        </Banner>
      );
    case 'conflict':
      return (
        <Banner level="critical" title="Nothing is being backed up.">
          The target belongs to another cluster. Set <code>backups.to</code> to a new location on every node.
          <p class="muted">{error}</p>
        </Banner>
      );
    case 'starting':
      return (
        <Banner level="neutral" title="Backups are starting.">
          The leader is reading the target, and will write a full backup if needed. {behind}
        </Banner>
      );
    case 'ok':
      if (archive?.gaps.at(-1)?.before === null)
        return (
          <Banner level="warning" title="The newest changes can't be restored.">
            The next full backup will close the gap.
          </Banner>
        );
      return lagMs > BACKUP_LAG_WARNING_MS ? (
        <Banner level="warning" title="Backups are behind.">
          {behind} Check whether the target or the network is too slow to keep up with writes.
        </Banner>
      ) : (
        <Banner level="good" title="Changes are backed up as they happen." />
      );
  }
}

function Details({ backups, target }: BackupsProps & { readonly target: string }) {
  const { archive, upload } = backups;
  return (
    <>
      <BackupFacts backups={backups} />
      {upload !== null && (
        <p>
          <progress max={upload.totalBytes} value={upload.bytes} /> Writing a full backup:{' '}
          {formatSize(upload.bytes)} of {formatSize(upload.totalBytes)}
        </p>
      )}
      {archive !== null && archive.spans.length > 0 && (
        <>
          <Coverage archive={archive} />
          <Gaps gaps={archive.gaps} />
          <FullBackups fullBackups={archive.fullBackups} />
          <Restore target={target} />
        </>
      )}
    </>
  );
}

function BackupFacts({ backups }: BackupsProps) {
  const { archive, archivedRevision, lagMs, keep, backlogBytes, backlogBytesMax } = backups;
  const oldest = archive?.spans[0]?.from;
  const newest = archive?.fullBackups.at(-1);
  const kept = typeof keep === 'number' ? `the last ${keep} are kept` : `kept for ${keep}`;
  const objects =
    archive === null ? undefined : `${count(archive.fullBackups.length + archive.segments)} objects`;
  return (
    <dl class="facts cards">
      <Fact name="Earliest restore point" note={oldest && dateTime(oldest.time)}>
        {oldest && age(oldest.time)}
      </Fact>
      <Fact
        name="Latest restore point"
        note={archivedRevision === null ? undefined : `revision ${archivedRevision}`}
      >
        {archivedRevision === null ? undefined : lagMs === 0 ? 'now' : `${formatDuration(lagMs)} ago`}
      </Fact>
      <Fact name="Newest full backup" note={newest && formatSize(newest.bytes)}>
        {newest && age(newest.time)}
      </Fact>
      <Fact name="Waiting to upload" note={`limit: ${formatSize(backlogBytesMax)}`}>
        {formatSize(backlogBytes)}
      </Fact>
      <Fact name="Archive size" note={objects}>
        {archive && formatSize(archive.bytes)}
      </Fact>
      <Fact name="Full backups" note={kept}>
        at most every {formatDuration(backups.everyMs)}
      </Fact>
      <Fact
        name="Target"
        isWide
        note={
          <>
            {backups.isEncrypted ? 'encrypted' : 'not encrypted'}, as reported by{' '}
            <NodeName id={backups.node} />
          </>
        }
      >
        {backups.target}
      </Fact>
    </dl>
  );
}

function Restore({ target }: { readonly target: string }) {
  return (
    <section aria-label="Restore">
      <div class="heading">
        <h2>Restore</h2>
      </div>
      <p class="muted">
        This command restores the latest state into a new node's data directory. For an earlier point in time,
        add <code>--at TIME</code>. To restore keys into this cluster, pass <code>--prefix</code> instead of{' '}
        <code>--data-dir</code>.
      </p>
      <pre class="command">{`kv restore --from ${quote(target)} --data-dir data/node1`}</pre>
    </section>
  );
}

const SETTINGS = `backups:
  to: s3://my-bucket/quorumkv
  every: 1h
  keep: 24h`;

function Setup() {
  return (
    <section aria-label="Setup">
      <div class="heading">
        <h2>Turn on backups</h2>
      </div>
      <p>Add this to every node's configuration file, and restart the nodes one at a time:</p>
      <pre class="command">{SETTINGS}</pre>
      <p class="muted">
        The target may also be a directory that all nodes share. For S3, set <code>AWS_ACCESS_KEY_ID</code>{' '}
        and <code>AWS_SECRET_ACCESS_KEY</code>, and <code>backups.s3.endpoint</code> for a service other than
        AWS. Between full backups, changes are uploaded continuously.
      </p>
    </section>
  );
}
