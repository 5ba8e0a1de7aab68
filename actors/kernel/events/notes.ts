// Kubernetes Events: what happened to an object, in words, for `describe`. Repetitions are counted, not repeated; a
// count goes on where the process before left it. They are a courtesy: kept for an hour in a bucket of their own,
// dropped under load, and never waited for.

import { decode, encode } from '../../../messaging/envelope.ts';
import { hashOf, toToken } from '../../../messaging/identity.ts';
import type { Bucket, Clock, Trace } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { timestamp } from '../../../schemas/time.ts';
import { type Involved, type Occurrence, remember, SimilarNotes } from './similar-notes.ts';

export interface NotesOptions {
  /** Where they are kept. */
  readonly bucket: Pick<Bucket, 'get' | 'put' | 'update'>;
  readonly clock: Clock;
  readonly trace: Trace;
  /** Who tells: `kubelet`. */
  readonly component: string;
  /** Which one of them: the name of its node or host. */
  readonly instance: string;
  readonly inFlight: number;
}

interface Counted {
  readonly key: string;
  count: number;
  first: string;
  /** What was stored before this process began to count has been added. */
  isContinued: boolean;
  isUnderWay: boolean;
  /** It happened again while it was being written. */
  newer: Record<string, unknown> | undefined;
}

export class Notes {
  private readonly options: NotesOptions;
  private readonly counted = new Map<string, Counted>();
  private readonly similar = new SimilarNotes();
  private underWay = 0;
  /** Events not written because too many were under way, or were about one object. */
  dropped = 0;

  constructor(options: NotesOptions) {
    this.options = options;
  }

  note(involved: Involved, occurrence: Occurrence): void {
    const { clock, component, instance, inFlight } = this.options;
    const now = clock.now();
    const namespace = involved.namespace || 'default';
    const { identity, message } = this.similar.combined(involved, occurrence, now);
    const name = `${involved.name}.${hashOf(`${component}/${instance}/${identity}`).toString(16)}`;
    const counted = this.count(`events.${toToken(namespace)}.${toToken(name)}`, timestamp(now));
    const told = {
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name, namespace },
      involvedObject: involved,
      type: occurrence.type,
      reason: occurrence.reason,
      message: message.slice(0, 1_024),
      source: { component, host: instance },
      reportingComponent: component,
      reportingInstance: instance,
      lastTimestamp: timestamp(now),
    };
    if (!this.similar.mayWrite(involved, now)) this.dropped += 1;
    else if (counted.isUnderWay) counted.newer = told;
    else if (this.underWay >= inFlight) this.dropped += 1;
    else void this.write(counted, told);
  }

  private count(key: string, now: string): Counted {
    const counted = this.counted.get(key) ?? {
      key,
      count: 0,
      first: now,
      isContinued: false,
      isUnderWay: false,
      newer: undefined,
    };
    counted.count += 1;
    remember(this.counted, key, counted);
    return counted;
  }

  /** Writes until nothing newer has come meanwhile. */
  private async write(counted: Counted, told: Record<string, unknown>): Promise<void> {
    const { bucket, trace } = this.options;
    this.underWay += 1;
    counted.isUnderWay = true;
    try {
      for (let next: typeof counted.newer = told; next; next = counted.newer) {
        counted.newer = undefined;
        if (counted.isContinued || !(await this.isFirst(counted, next))) {
          await bucket.put(counted.key, recordOf(next, counted));
        }
      }
    } catch (error) {
      trace.log('debug', 'failed to write an Event', { reason: told.reason, error: String(error) });
    } finally {
      counted.isUnderWay = false;
      counted.newer = undefined;
      this.underWay -= 1;
    }
  }

  /** Writes it when there is none yet: the usual case, which costs no reading. Else goes on from what there is. */
  private async isFirst(counted: Counted, told: Record<string, unknown>): Promise<boolean> {
    try {
      await this.options.bucket.update(counted.key, recordOf(told, counted), 0);
      counted.isContinued = true;
      return true;
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION')) throw error;
      await this.goOn(counted);
      return false;
    }
  }

  /** Adds what was counted before this process began, or before it forgot. */
  private async goOn(counted: Counted): Promise<void> {
    const entry = await this.options.bucket.get(counted.key);
    counted.isContinued = true;
    if (entry?.operation !== 'put') return;
    const { object } = decode(entry.value) as { object?: { count?: unknown; firstTimestamp?: unknown } };
    const { count, firstTimestamp } = object ?? {};
    if (typeof count === 'number' && count > 0) counted.count += count;
    if (typeof firstTimestamp === 'string') counted.first = firstTimestamp;
  }
}

function recordOf(told: Record<string, unknown>, { count, first }: Counted): Uint8Array {
  const metadata = { ...(told.metadata as object), creationTimestamp: first };
  return encode({ object: { ...told, metadata, firstTimestamp: first, count }, actor: {} });
}
