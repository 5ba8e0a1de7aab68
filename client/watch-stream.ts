// A single watch stream from one host. It yields each event once and in order. The caller opens a new stream when the
// host is lost.

import { AFTER_LIST } from '../messaging/batch-form.ts';
import { decode, HEADER } from '../messaging/envelope.ts';
import type { ActorId } from '../messaging/identity.ts';
import type { Message, Timer } from '../messaging/ports.ts';
import { TroupeError } from '../schemas/errors.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { ReorderBuffer } from './reorder-buffer.ts';
import { type Requester, reportWarnings, requestHeaders } from './request.ts';
import { combineSignals } from './signals.ts';
import type { WatchEvent } from './types.ts';

export interface WatchCriteria {
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
  readonly resourceVersion?: string;
  readonly signal?: AbortSignal;
  /** @internal The time without a message after which the host counts as lost. */
  readonly idleMs?: number;
  /** @internal Ends a resumed stream that has no message within this time. A host without changes sends none. */
  readonly trialMs?: number;
  /** @internal See {@link AFTER_LIST}. */
  readonly isAfterList?: boolean;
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
  firstReplyMs?: number,
): AsyncGenerator<WatchEvent> {
  return decodedStream(requester, id, criteria, false, eventOf, firstReplyMs);
}

/** Like {@link watchStream}, but in batches. Bookmarks arrive individually. */
export function batchStream(
  requester: Requester,
  id: ActorId,
  criteria: WatchCriteria,
): AsyncGenerator<WatchEvent | WatchBatch> {
  const batch = criteria.isAfterList ? AFTER_LIST : true;
  return decodedStream(requester, id, criteria, batch, (message): WatchEvent | WatchBatch => {
    const resourceVersion = message.headers[HEADER.batch];
    return resourceVersion ? { type: 'BATCH', lines: message.data, resourceVersion } : eventOf(message);
  });
}

/** The messages of a watch with other options than those for objects. */
export function optionStream(
  requester: Requester,
  id: ActorId,
  options: object,
  signal: AbortSignal,
): AsyncGenerator<Message> {
  return decodedStream(
    requester,
    id,
    { options, signal },
    false,
    (message) => message,
    CLIENT_LIMITS.watchIdleMs,
  );
}

async function* decodedStream<T>(
  requester: Requester,
  id: ActorId,
  criteria: WatchCriteria & { readonly options?: object },
  acceptsBatch: boolean | string,
  read: (message: Message) => T,
  firstReplyMs: number = CLIENT_LIMITS.attemptMs,
): AsyncGenerator<T> {
  const { bus, clock, subjects, signal } = requester;
  const { labelSelector, fieldSelector, resourceVersion } = criteria;
  const options = criteria.options ?? { labelSelector, fieldSelector, resourceVersion };
  const combined = combineSignals(signal, criteria.signal);
  // Initial events arrive immediately, so time out without them. NATS does not report "no responders" when another
  // client subscribes to all subjects.
  const timedOut = new AbortController();
  const firstReplyTimer = clock.after(criteria.trialMs ?? firstReplyMs, () => timedOut.abort());
  if (resourceVersion !== undefined && criteria.trialMs === undefined) firstReplyTimer.cancel();
  const stop = combineSignals(combined.signal, timedOut.signal);
  const order = new ReorderBuffer<Message>();
  // After a gap, the stream ends so that the caller reopens the watch and receives the lost events.
  let gapTimer: Timer | undefined;
  let responder: string | undefined;
  try {
    const replies = bus.stream(subjects.api('watch', id), EMPTY, {
      headers: requestHeaders(requester, options, acceptsBatch),
      idleMs: Math.max(criteria.idleMs ?? CLIENT_LIMITS.watchIdleMs, firstReplyMs),
      signal: stop.signal,
    });
    for await (const message of replies) {
      firstReplyTimer.cancel();
      const { [HEADER.sequence]: number, [HEADER.id]: sender } = message.headers;
      responder ??= sender;
      if (sender !== responder) throw new TroupeError('TIMEOUT', 'the watch was answered twice');
      if (message.headers[HEADER.warning]) reportWarnings(requester, message);
      for (const next of order.add(message, number === undefined ? undefined : Number(number))) {
        yield read(next);
      }
      if (!order.hasGap) {
        gapTimer?.cancel();
        gapTimer = undefined;
      } else gapTimer ??= clock.after(CLIENT_LIMITS.watchGapMs, () => timedOut.abort());
    }
  } finally {
    firstReplyTimer.cancel();
    gapTimer?.cancel();
    stop.release();
    combined.release();
  }
}

function eventOf({ data }: Message): WatchEvent {
  const event = decode(data) as Partial<WatchEvent> | undefined;
  if (typeof event?.type === 'string' && typeof event.object?.metadata === 'object') {
    return event as WatchEvent;
  }
  throw new TroupeError('INTERNAL', 'the watch received an invalid event');
}
