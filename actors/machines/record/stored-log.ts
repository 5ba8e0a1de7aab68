// The end of an actor's log, which is in its record until its pages are written. Pure.

import { logPosition } from '../../../messaging/actor-log.ts';
import { plainJson } from '../../../schemas/custom/tagged-values.ts';
import { checkDefinition, fields } from '../../../schemas/options.ts';
import { LOG_BLOCK, lastOfPage, type StoredLog } from '../../runtime/index.ts';
import { bytesOf } from './stored-outbox.ts';

/** Each commit writes the open page again. A smaller one would save little, and need more keys and reads. */
const PAGE_BYTES = 768;
/** As for an input. The record must also fit in a NATS message. */
export const LOG_LIMITS = { appendBytes: 1024 * 1024 };
/** Further entries wait while the record would hold more than this. */
export const MAX_WAITING_BYTES = 128 * 1024;

export class AppendTooLarge extends RangeError {}

/** Removes all but the newest `keep` entries, or those up to and including the position `through`. */
export type LogTrim = { readonly keep: number } | { readonly through: number };

export type LogChange = { readonly entry: unknown; readonly bytes: number } | LogTrim;

/** The last positions whose pages the owner has written and removed. */
export interface LogProgress {
  readonly written: number;
  readonly removed: number;
}

const TRIM = fields<{ keep: number; through: number }>({ keep: logPosition, through: logPosition });

/** Copies the entry. Throws if it is not JSON. */
export function appending(value: unknown): LogChange {
  const entry = plainJson(value);
  if (entry === undefined) throw new TypeError(`an entry of a log must be JSON, not ${typeof value}`);
  return { entry, bytes: bytesOf(entry) + 1 };
}

/** Throws if the options are invalid. */
export function trimming(options: LogTrim): LogChange {
  checkDefinition(TRIM, options, 'trim', (message) => new TypeError(message));
  const { keep, through } = options as { keep?: number; through?: number };
  if ((keep === undefined) === (through === undefined))
    throw new TypeError('trim takes either keep or through');
  return keep === undefined ? { through: through! } : { keep };
}

export function appendedBytes(changes: readonly LogChange[]): number {
  return changes.reduce((sum, change) => sum + ('bytes' in change ? change.bytes : 0), 0);
}

export function checkAppendedBytes(bytes: number): void {
  if (bytes > LOG_LIMITS.appendBytes)
    throw new AppendTooLarge(
      `${bytes} bytes are appended to the log at once, and the limit is ${LOG_LIMITS.appendBytes}`,
    );
}

export function withChanges(log: StoredLog, changes: readonly LogChange[]): StoredLog {
  let { first, last } = log;
  const tail = [...log.tail];
  for (const change of changes) {
    if ('entry' in change) {
      last += 1;
      const open =
        tail.length > 0 && !tail.at(-1)!.isFull ? tail.pop()! : { first: last, bytes: 0, entries: [] };
      const page = {
        first: open.first,
        bytes: open.bytes + change.bytes,
        entries: [...open.entries, change.entry],
      };
      tail.push(page.bytes >= PAGE_BYTES || last % LOG_BLOCK === 0 ? { ...page, isFull: true } : page);
    } else
      first = Math.max(first, 1 + ('keep' in change ? last - change.keep : Math.min(change.through, last)));
  }
  return { ...log, first, last, tail };
}

/** Drops the pages that are written. */
export function withProgress(log: StoredLog, { written, removed }: LogProgress): StoredLog {
  const tail = log.tail.filter((page) => !page.isFull || lastOfPage(page) > written);
  return removed > (log.removed ?? 0) ? { ...log, tail, removed } : { ...log, tail };
}
