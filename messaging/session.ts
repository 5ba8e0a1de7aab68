// A sender numbers its writes, so that it can resend one without having it applied twice. Each attempt carries a stamp
// in the header `Troupe-Session`, and the actor stores the outcome of each number (actors/runtime/ledger/outcomes.ts).
import { TroupeError } from '../schemas/errors.ts';
import { sha256 } from './system/digest.ts';

export interface Stamp {
  readonly session: string;
  readonly sequence: number;
  /** The sender no longer waits for any request to this object with a lower number. */
  readonly floor: number;
  /** A revision that the store had reached before the first attempt was sent. */
  readonly since: number;
  /** Another attempt may still be in flight, or may have been applied. */
  readonly isRetry: boolean;
  /** The request's ID is also the caller's idempotency key, which identifies duplicates from other sessions. */
  readonly hasKey?: boolean;
  /** The number of an earlier request of this session that must have its outcome first. */
  readonly after?: number;
  /**
   * The sender is an actor's outbox, whose entry is kept until it asks to be forgotten
   * (actors/runtime/ledger/deliveries.ts).
   */
  readonly isFromOutbox?: boolean;
}

/**
 * How duplicates of a request are detected: by a stamp, or by its `Troupe-Id`. That ID is either a client's idempotency
 * `key`, or one that an `effect` derives from its actor's state. An effect retries a rejected request under the same
 * ID.
 */
export type Identity = Stamp | 'key' | 'effect';

/** One numbered request. */
export interface NumberedRequest {
  readonly sequence: number;
  stamp(since: number, isRetry: boolean): Stamp;
  /** Called when the sender has received its reply or has given up. */
  end(): void;
}

const STAMP =
  /^([\w-]{1,32}) (\d{1,15}) (\d{1,15}) (\d{1,16})( retry)?( key)?( outbox)?(?: after (\d{1,15}))?$/;

export class Session {
  /** The newest revision that this sender has seen. */
  revision = 0;
  private name: string | undefined;
  private sequence = 0;
  /** The numbers in flight by object name, in ascending order. */
  private readonly inFlight = new Map<string, Set<number>>();

  /**
   * Numbers a request. `id` is unique to the request, and the session's name derives from the first one. `object` is
   * the name of the object, or '' if that name is generated.
   */
  begin(object: string, id: string): NumberedRequest {
    this.name ??= sha256(id).slice(0, 14);
    this.sequence += 1;
    const { name: session, sequence, inFlight } = this;
    const numbers = inFlight.get(object) ?? new Set();
    inFlight.set(object, numbers.add(sequence));
    return {
      sequence,
      stamp: (since, isRetry) => {
        const floor = Math.min(lowest(numbers), lowest(inFlight.get('')));
        return { session, sequence, floor, since, isRetry };
      },
      end: () => {
        if (numbers.delete(sequence) && numbers.size === 0) inFlight.delete(object);
      },
    };
  }
}

function lowest(numbers: ReadonlySet<number> | undefined): number {
  return numbers?.values().next().value ?? Number.POSITIVE_INFINITY;
}

export function stampHeader(stamp: Stamp): string {
  const { session, sequence, floor, since, isRetry, hasKey, isFromOutbox, after } = stamp;
  const flags = `${isRetry ? ' retry' : ''}${hasKey ? ' key' : ''}${isFromOutbox ? ' outbox' : ''}`;
  return `${session} ${sequence} ${floor} ${since}${flags}${after ? ` after ${after}` : ''}`;
}

/** Errors: `BAD_REQUEST`. */
export function parseStamp(text: string): Stamp {
  const [, session, sequence, floor, since, retry, key, outbox, after] = STAMP.exec(text) ?? [];
  if (session === undefined || Number(floor) > Number(sequence)) {
    throw new TroupeError('BAD_REQUEST', 'header Troupe-Session must be "SESSION SEQUENCE FLOOR REVISION"');
  }
  return {
    session,
    sequence: Number(sequence),
    floor: Number(floor),
    since: Number(since),
    isRetry: !!retry,
    hasKey: !!key,
    ...(outbox && { isFromOutbox: true }),
    ...(after && { after: Number(after) }),
  };
}

/** True if the request can have duplicates, so that even a rejection must be stored to be final. */
export function mayHaveDuplicates(identity: Identity | undefined): boolean {
  return typeof identity === 'object' ? identity.isRetry || identity.hasKey === true : identity === 'key';
}
