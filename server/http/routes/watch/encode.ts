/** The items of a watch as server-sent events (WHATWG HTML §9.2). */

import { unshare } from '../../../../raft/unshare.js';
import type { WatchCutOff, WatchEvent } from '../../../../api/types.js';
import { ERASED_COMMENT, progressComment, SWITCH_EVENT } from '../../../../api/watch-stream.js';
import type { ChangeEvent } from '../../../../store/changes.js';
import type { WatchItem } from '../../../service/service.js';
import { wireEntry, wireValue } from '../../answer.js';
import type { TimeSlicer } from '../../../../system/time-slicer.js';
import { isLarge, stringifyInSlices } from '../../time-slices.js';

export function encodeWatchItem(item: WatchItem): string {
  switch (item.type) {
    case 'event':
      return `${headOfChange(item)}${JSON.stringify(eventOf(item))}${END}`;
    case 'progress':
      // An id without data triggers no event, but sets where the client resumes.
      return `: ${progressComment(item.seen + 1)}\nid: ${resumeIdOf(item)}\n\n`;
    case 'erased':
      return `: ${ERASED_COMMENT}${END}`;
    case 'cut-off': {
      const resumeAt = resumeIdOf(item);
      const oldestRevision = item.oldest === undefined ? {} : { oldestRevision: String(item.oldest) };
      const data: WatchCutOff = { code: item.why, resumeAt, ...oldestRevision };
      return `${headOf('cut-off', resumeAt)}${JSON.stringify(data)}${END}`;
    }
  }
}

export function encodeSwitch(watchId: number): string {
  return `event: ${SWITCH_EVENT}\ndata: ${watchId}${END}`;
}

/** For a stream, in which the text may wait for a slow client. */
export function toBytes(text: string): Buffer {
  return unshare(Buffer.from(text));
}

/** Watches share their events. */
const encoded = new WeakMap<ChangeEvent, Promise<readonly (string | Buffer)[]>>();

export function encodeOnce(
  event: ChangeEvent,
  timeSliced: TimeSlicer,
): Promise<readonly (string | Buffer)[]> {
  let parts = encoded.get(event);
  if (parts === undefined) {
    parts = encodeEvent(event, timeSliced);
    encoded.set(event, parts);
  }
  return parts;
}

async function encodeEvent(
  event: ChangeEvent,
  timeSliced: TimeSlicer,
): Promise<readonly (string | Buffer)[]> {
  const { value, replaced } = event.change;
  if (isLarge((value?.length ?? 0) + (replaced?.value.length ?? 0)))
    return [headOfChange(event), await stringifyInSlices(() => eventOf(event), timeSliced), END];
  return [await timeSliced(() => toBytes(encodeWatchItem(event)))];
}

/** The id that resumes after everything that the client has received. */
function resumeIdOf({ seen, n = 0 }: { readonly seen: number; readonly n?: number }): string {
  return `${seen + 1}.${n}`;
}

/** The lines before and after the data of an event. */
function headOf(event: string, id: string): string {
  return `id: ${id}\nevent: ${event}\ndata: `;
}
const END = '\n\n';

function headOfChange({ change, revision, n }: ChangeEvent): string {
  return headOf(change.kind === 'put' ? 'put' : 'delete', `${revision}.${n}`);
}

function eventOf({ change, revision, n, of }: ChangeEvent): WatchEvent {
  const { kind, key, value, replaced } = change;
  return {
    type: kind === 'put' ? 'put' : 'delete',
    key,
    ...(value !== undefined && wireValue(Buffer.from(value))),
    revision: String(revision),
    n,
    of,
    ...(kind === 'expired' && { reason: 'expired' }),
    ...(replaced !== undefined && { previous: wireEntry(replaced, true) }),
  };
}
