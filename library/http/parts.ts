// What a handler gets from its app, and the services that its routes share.
import type { ActorDefinition } from '../../actors/resources/index.ts';
import type { Client } from '../../client/index.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { Clock, Trace } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Tracing } from '../tracing.ts';
import type { Settings } from './options.ts';
import { type RecordSource, Records } from './records.ts';
import { isPrivate } from './responses.ts';
import { SharedReads } from './shared-reads.ts';
import type { Target } from './snapshots.ts';

export interface HandlerParts {
  readonly client: Client;
  readonly kinds: readonly ActorDefinition[];
  /** The default of the option `namespace`. */
  readonly namespace?: string;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly tracing?: Tracing;
  /** Aborted when the process is told to terminate. An open stream would keep its HTTP server from closing. */
  readonly terminating: AbortSignal;
  /** The store and the view that the replica uses now. */
  readonly source: () => RecordSource;
  /** Resolves when `source` can be called. Errors: `UNAVAILABLE`. */
  readonly opened?: () => Promise<void>;
  /** Resolves with `work`. In virtual time, it moves the clock meanwhile. */
  readonly inTime: <T>(work: Promise<T>) => Promise<T>;
}

export interface Services extends HandlerParts {
  readonly settings: Settings;
  /** Aborted when the app is closed. */
  readonly closed: AbortSignal;
  readonly records: () => Records;
  /** Logs the causes that a response does not show. A wait that ends without its state is not a failure. */
  readonly logFailure: (error: unknown, summary?: string) => void;
  /** The read with which a stream starts. Streams of one actor with the same `query` may share it. */
  readonly firstRead: <T>(target: Target, query: unknown, read: () => Promise<T>) => Promise<T>;
  /** Counts `work` as a request in progress. Errors: `TOO_MANY_REQUESTS`, `UNAVAILABLE`. */
  readonly counted: <T>(work: () => Promise<T>) => Promise<T>;
}

const recordsByView = new WeakMap<object, Records>();

export function servicesOf(parts: HandlerParts, settings: Settings): Services {
  const closed = parts.client.raw.requester.signal;
  const reads = new SharedReads(parts.clock);
  let requests = 0;
  return {
    ...parts,
    settings,
    closed,
    records() {
      const source = parts.source();
      if (!recordsByView.has(source.view)) recordsByView.set(source.view, new Records(source));
      return recordsByView.get(source.view)!;
    },
    logFailure(error, summary) {
      const isKnown = error instanceof TroupeError;
      if (isKnown && (!isPrivate(error.code) || error.details.applied || closed.aborted)) return;
      const fields = { ...(summary && { summary }), message: String(error) };
      parts.trace.log(isKnown ? 'warn' : 'error', 'an HTTP request failed', fields);
    },
    firstRead: ({ definition, id }, query, read) =>
      definition.presence ? parts.inTime(reads.read(JSON.stringify([keyOf(id), query]), read)) : read(),
    async counted(work) {
      if (closed.aborted) throw new TroupeError('UNAVAILABLE', 'the app is closed');
      if (requests >= settings.limits.requests)
        throw new TroupeError('TOO_MANY_REQUESTS', `${requests} requests are in progress`);
      requests += 1;
      try {
        if (parts.opened) await parts.opened();
        return await work();
      } finally {
        requests -= 1;
      }
    },
  };
}
