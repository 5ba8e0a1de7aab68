// What the callers and workers of program.mjs saw. Each process appends lines of JSON to a file that has its name.
import { closeSync, fstatSync, openSync, readdirSync, readSync } from 'node:fs';
import { basename, join } from 'node:path';

/** One request, or one message of a stream. Times are those of `Date.now()`. */
export interface Operation {
  readonly pattern: string;
  readonly caller: string;
  readonly sentAt: number;
  /** When the caller got a reply, a stream's acknowledgement or an error. */
  endedAt?: number;
  error?: string;
  /** The process that has replied to a request. */
  replier?: string;
  /** The place of a message in its stream. */
  sequence?: number;
  /** Each time that a worker has handled the message, or a reader has read it. */
  readonly deliveries: { readonly process: string; readonly at: number }[];
}

export interface Line {
  readonly event: string;
  readonly process: string;
  readonly at: number;
  readonly id?: string;
  readonly pattern?: string;
  readonly error?: string;
  readonly replier?: string;
  readonly sequence?: number;
  readonly server?: string;
}

export class Records {
  readonly directory: string;
  readonly #lines: Line[] = [];
  /** By file, the number of bytes that have been read. */
  readonly #offsets = new Map<string, number>();

  constructor(directory: string) {
    this.directory = directory;
  }

  /** The lines of one event, such as `disconnected`. Those of one process are in their order. */
  lines(event: string, since = 0): Line[] {
    return this.#read().filter((line) => line.event === event && line.at >= since);
  }

  /** The operations that were sent in this time. */
  operations(since: number, until = Number.POSITIVE_INFINITY): Operation[] {
    const operations = new Map<string | undefined, Operation>();
    for (const { id, pattern, process, at } of this.lines('sent', since))
      if (at < until) operations.set(id, { pattern: pattern!, caller: process, sentAt: at, deliveries: [] });
    for (const { event, id, process, at, error, replier, sequence } of this.#lines) {
      const operation = operations.get(id);
      if (!operation || event === 'sent') continue;
      if (event === 'handled' || event === 'read') operation.deliveries.push({ process, at });
      else Object.assign(operation, { endedAt: at, error, replier, sequence });
    }
    return [...operations.values()];
  }

  #read(): Line[] {
    for (const name of readdirSync(this.directory).filter((one) => one.endsWith('.jsonl'))) {
      const offset = this.#offsets.get(name) ?? 0;
      const file = openSync(join(this.directory, name), 'r');
      const added = Buffer.alloc(fstatSync(file).size - offset);
      readSync(file, added, { position: offset });
      closeSync(file);
      const length = added.lastIndexOf('\n') + 1;
      this.#offsets.set(name, offset + length);
      for (const text of added.toString('utf8', 0, length).split('\n').slice(0, -1))
        this.#lines.push({ ...JSON.parse(text), process: basename(name, '.jsonl') });
    }
    return this.#lines;
  }
}

/** When a request got its reply, or a message reached its first worker. Undefined if that has not happened. */
export function doneAt({ error, endedAt, sequence, deliveries }: Operation): number | undefined {
  if (error !== undefined) return undefined;
  if (sequence === undefined) return endedAt;
  return deliveries.length > 0 ? Math.min(...deliveries.map(({ at }) => at)) : undefined;
}

/** The longest time from sending an operation until that one or a later one of the same caller was done. */
export function longestWaitMs(operations: readonly Operation[]): number {
  const nextDone = new Map<string, number>();
  let longestMs = 0;
  for (const operation of operations.toSorted((left, right) => right.sentAt - left.sentAt)) {
    const later = nextDone.get(operation.caller) ?? Number.POSITIVE_INFINITY;
    const at = Math.min(doneAt(operation) ?? later, later);
    nextDone.set(operation.caller, at);
    longestMs = Math.max(longestMs, at - operation.sentAt);
  }
  return longestMs;
}
