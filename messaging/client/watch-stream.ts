// A single watch stream from one host. It yields each event once and in order. The caller opens a new stream when the
// host is lost.
import { TroupeError } from '../../schemas/errors.ts';
import { decode, HEADER } from '../envelope.ts';
import type { ActorId } from '../identity.ts';
import type { Message, Timer } from '../ports.ts';
import { InOrder } from './in-order.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { type Requester, requestHeaders } from './request.ts';
import { anyOf } from './signals.ts';
import type { WatchEvent } from './types.ts';

export interface WatchCriteria {
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
  readonly resourceVersion?: string;
  readonly signal?: AbortSignal;
}

/** Watch events as the Kubernetes API sends them: lines of JSON, with implied `managedFields`. */
export interface WatchBatch {
  readonly type: 'BATCH';
  readonly lines: Uint8Array;
  /** The resource version of the last event. */
  readonly resourceVersion: string;
}

const EMPTY = new Uint8Array(0);

/** Errors: the error that ended the watch; `GONE` if the revision is no longer retained. */
export function watchStream(
  requester: Requester,
  id: ActorId,
  criteria: WatchCriteria,
): AsyncGenerator<WatchEvent> {
  return decodedStream(requester, id, criteria, false, eventOf);
}

// COMPAT(0.1.0): also accepts single events from hosts that do not batch.
/** Like {@link watchStream}, but in batches. Bookmarks, and all events from an older host, arrive individually. */
export function batchStream(
  requester: Requester,
  id: ActorId,
  criteria: WatchCriteria,
): AsyncGenerator<WatchEvent | WatchBatch> {
  return decodedStream(requester, id, criteria, true, (message): WatchEvent | WatchBatch => {
    const resourceVersion = message.headers[HEADER.batch];
    return resourceVersion ? { type: 'BATCH', lines: message.data, resourceVersion } : eventOf(message);
  });
}

async function* decodedStream<T>(
  requester: Requester,
  id: ActorId,
  criteria: WatchCriteria,
  acceptsBatch: boolean,
  read: (message: Message) => T,
): AsyncGenerator<T> {
  const { bus, clock, subjects, signal } = requester;
  const { labelSelector, fieldSelector, resourceVersion } = criteria;
  const options = { labelSelector, fieldSelector, resourceVersion };
  const either = anyOf(signal, criteria.signal);
  // Initial events arrive immediately, so time out without them. NATS does not report "no responders" when another
  // client subscribes to all subjects.
  const silent = new AbortController();
  const answered = clock.after(CLIENT_LIMITS.attemptMs, () => silent.abort());
  if (resourceVersion !== undefined) answered.cancel();
  const any = anyOf(either.signal, silent.signal);
  const order = new InOrder<Message>();
  // After a gap, the stream ends so that the caller reopens the watch and receives the lost events.
  let missing: Timer | undefined;
  let answerer: string | undefined;
  try {
    const answers = bus.stream(subjects.api('watch', id), EMPTY, {
      headers: requestHeaders(requester, options, acceptsBatch),
      idleMs: CLIENT_LIMITS.watchIdleMs,
      signal: any.signal,
    });
    for await (const message of answers) {
      answered.cancel();
      const { [HEADER.sequence]: number, [HEADER.id]: by } = message.headers;
      answerer ??= by;
      if (by !== answerer) throw new TroupeError('TIMEOUT', 'the watch was answered twice');
      for (const next of order.take(message, number === undefined ? undefined : Number(number))) {
        yield read(next);
      }
      if (!order.isMissing) {
        missing?.cancel();
        missing = undefined;
      } else missing ??= clock.after(CLIENT_LIMITS.watchLateMs, () => silent.abort());
    }
  } finally {
    answered.cancel();
    missing?.cancel();
    any.release();
    either.release();
  }
}

function eventOf({ data }: Message): WatchEvent {
  const event = decode(data) as Partial<WatchEvent> | undefined;
  if (typeof event?.type === 'string' && typeof event.object?.metadata === 'object') {
    return event as WatchEvent;
  }
  throw new TroupeError('INTERNAL', 'the watch received an invalid event');
}
