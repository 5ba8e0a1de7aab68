// Records Kubernetes Events, as `describe` shows them. A repeated Event increments its count. Events are best effort:
// they are kept for an hour in their own bucket, dropped under load, and never awaited.

import { encode } from '../../../messaging/envelope.ts';
import { hashOf, toToken } from '../../../messaging/identity.ts';
import type { Bucket, Clock, Trace } from '../../../messaging/ports.ts';
import { timestamp } from '../../../schemas/time.ts';
import { type Involved, type Occurrence, remember, SimilarNotes } from './similar-notes.ts';

export interface NotesOptions {
  /** The Events bucket. */
  readonly bucket: Pick<Bucket, 'put' | 'update'>;
  readonly clock: Clock;
  readonly trace: Trace;
  /** The reporting component, such as `kubelet`. */
  readonly component: string;
  /** The reporting instance: the name of the node or host. */
  readonly instance: string;
  readonly inFlight: number;
}

interface Counted {
  readonly name: string;
  readonly key: string;
  count: number;
  readonly first: string;
  /** A write has been attempted, so the key may exist. */
  isSent: boolean;
  isUnderWay: boolean;
  /** An occurrence that arrived while the previous one was being written. */
  newer: Record<string, unknown> | undefined;
}

export class Notes {
  private readonly options: NotesOptions;
  private readonly counted = new Map<string, Counted>();
  private readonly similar = new SimilarNotes();
  private underWay = 0;
  private stamp = 0;
  /** Events dropped because too many writes were in flight, or by the per-object rate limit. */
  dropped = 0;

  constructor(options: NotesOptions) {
    this.options = options;
  }

  note(involved: Involved, occurrence: Occurrence): void {
    const { clock, component, instance, inFlight } = this.options;
    const now = clock.now();
    const namespace = involved.namespace || 'default';
    const { identity, message } = this.similar.combined(involved, occurrence, now);
    const counted = this.count(identity, namespace, involved.name, now);
    const { name } = counted;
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

  private count(identity: string, namespace: string, object: string, now: number): Counted {
    let counted = this.counted.get(identity);
    if (!counted) {
      const name = `${object}.${this.suffix(identity, now)}`;
      const key = `events.${toToken(namespace)}.${toToken(name)}`;
      counted = {
        name,
        key,
        count: 0,
        first: timestamp(now),
        isSent: false,
        isUnderWay: false,
        newer: undefined,
      };
    }
    counted.count += 1;
    remember(this.counted, identity, counted);
    return counted;
  }

  /** Lists are sorted by name and timestamps have whole seconds, so the name carries the order, as in Kubernetes. */
  private suffix(identity: string, now: number): string {
    const { component, instance } = this.options;
    // Within one millisecond, a node's Events sort after those of the host that triggered them.
    this.stamp = Math.max(this.stamp + 1, Math.floor(now) * 1_000 + (component === 'kubelet' ? 500 : 0));
    return (
      this.stamp.toString(16).padStart(13, '0') + hashOf(`${component}/${instance}/${identity}`).toString(16)
    );
  }

  /** Writes the Event, and again for as long as newer occurrences arrive. */
  private async write(counted: Counted, told: Record<string, unknown>): Promise<void> {
    const { bucket, trace } = this.options;
    this.underWay += 1;
    counted.isUnderWay = true;
    try {
      for (let next: typeof counted.newer = told; next; next = counted.newer) {
        counted.newer = undefined;
        const { key, isSent } = counted;
        counted.isSent = true;
        const record = recordOf(next, counted);
        await (isSent ? bucket.put(key, record) : bucket.update(key, record, 0));
      }
    } catch (error) {
      trace.log('debug', 'failed to write an Event', { reason: told.reason, error: String(error) });
    } finally {
      counted.isUnderWay = false;
      counted.newer = undefined;
      this.underWay -= 1;
    }
  }
}

function recordOf(told: Record<string, unknown>, { count, first }: Counted): Uint8Array {
  const metadata = { ...(told.metadata as object), creationTimestamp: first };
  return encode({ object: { ...told, metadata, firstTimestamp: first, count }, actor: {} });
}
