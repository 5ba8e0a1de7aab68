// The end of an actor's log, which is in its record until its pages are written. Pure.

import { logPosition } from '../../../messaging/actor-log.ts';
import { plainJson } from '../../../schemas/custom/tagged-values.ts';
import { checkDefinition, fields } from '../../../schemas/options.ts';
import {
  LOG_BLOCK,
  lastOfPage,
  positionsOf,
  type StoredLog,
  withFirst,
  withLast,
} from '../../runtime/index.ts';
import { bytesOf } from './stored-outbox.ts';

/** Each commit writes the open page again. A smaller one would save little, and need more keys and reads. */
const PAGE_BYTES = 768;
/** As for an input. The record must also fit in a NATS message. */
export const LOG_LIMITS = { appendBytes: 1024 * 1024 };
/** Further entries wait while the record would hold more than this. */
export const MAX_WAITING_BYTES = 128 * 1024;

export class AppendTooLarge extends RangeError {}

/**
 * Removes the oldest entries: all but `keep`, or those up to and including the position `through`. Or drops the newest:
 * the count `newest`, or those after the position `after`. The next entries take the positions of dropped ones.
 */
export type LogTrim =
  | { readonly keep: number }
  | { readonly through: number }
  | { readonly newest: number }
  | { readonly after: number };

type LogAppend = { readonly entry: unknown; readonly bytes: number };
export type LogChange = LogAppend | LogTrim;

/** The last positions whose pages the owner has written and removed. */
export interface LogProgress {
  readonly written: number;
  readonly removed: number;
}

const TRIM = fields<{ keep: number; through: number; newest: number; after: number }>({
  keep: logPosition,
  through: logPosition,
  newest: logPosition,
  after: logPosition,
});

/** Copies the entry. Throws if it is not JSON. */
export function appending(value: unknown): LogAppend {
  const entry = plainJson(value);
  if (entry === undefined) throw new TypeError(`an entry of a log must be JSON, not ${typeof value}`);
  return { entry, bytes: bytesOf(entry) + 1 };
}

/** Throws if the options are invalid. */
export function trimming(options: LogTrim): LogChange {
  checkDefinition(TRIM, options, 'trim', (message) => new TypeError(message));
  const given = options as Partial<Record<string, number>>;
  const [name, ...others] = Object.keys(TRIM.fields).filter((one) => given[one] !== undefined);
  if (!name || others.length > 0)
    throw new TypeError(
      'trim takes one option: either keep or through for the oldest entries, or newest or after',
    );
  return { [name]: given[name] } as LogTrim;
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

export function withChanges(before: StoredLog, changes: readonly LogChange[]): StoredLog {
  const tail = [...before.tail];
  let log: StoredLog = { ...before, tail };
  const append = ({ entry, bytes }: LogAppend) => {
    const last = log.last + 1;
    const open =
      tail.length > 0 && !tail.at(-1)!.isFull ? tail.pop()! : { first: last, bytes: 0, entries: [] };
    const page = { first: open.first, bytes: open.bytes + bytes, entries: [...open.entries, entry] };
    tail.push(page.bytes >= PAGE_BYTES || last % LOG_BLOCK === 0 ? { ...page, isFull: true } : page);
    log = { ...log, last };
  };
  const dropAfter = (position: number) => {
    const dropped = withLast(log, position);
    log = dropped.log;
    for (const parts of dropped.parts) append(appending(parts));
  };
  for (const change of changes) {
    if ('entry' in change) append(change);
    else if ('keep' in change) log = withFirst(log, positionsOf(log).last - change.keep + 1);
    else if ('through' in change) log = withFirst(log, Math.min(change.through, positionsOf(log).last) + 1);
    else dropAfter('after' in change ? change.after : positionsOf(log).last - change.newest);
  }
  return log;
}

/** Drops the pages that are written. */
export function withProgress(log: StoredLog, { written, removed }: LogProgress): StoredLog {
  const tail = log.tail.filter((page) => !page.isFull || lastOfPage(page) > written);
  return removed > (log.removed ?? 0) ? { ...log, tail, removed } : { ...log, tail };
}
