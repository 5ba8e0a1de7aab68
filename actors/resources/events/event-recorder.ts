// Records Kubernetes Events, as `describe` shows them. A repeated Event increments its count. Events are best effort:
// they are kept for an hour in their own bucket, dropped under load, and never awaited.

import { encode } from '../../../messaging/envelope.ts';
import { hashOf, toToken } from '../../../messaging/identity.ts';
import type { Bucket, Clock, Trace } from '../../../messaging/ports.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { EventDetails } from '../../machines/index.ts';
import { EventCorrelator, type InvolvedObject, setInLru } from './event-correlator.ts';

export interface EventWrite {
  readonly key: string;
  readonly event: KubeObject;
  /** False if an earlier occurrence may be stored under the key. */
  readonly isFirst: boolean;
}

/** Stores an Event. A key has at most one write in progress. */
export type EventSink = (write: EventWrite) => Promise<unknown>;

export function bucketEventSink(bucket: Pick<Bucket, 'put' | 'update'>): EventSink {
  return ({ key, event, isFirst }) => {
    const value = encode({ object: event, actor: {} });
    return isFirst ? bucket.update(key, value, 0) : bucket.put(key, value);
  };
}

export interface EventRecorderOptions {
  readonly sink: EventSink;
  readonly clock: Clock;
  readonly trace: Trace;
  /** The reporting component, such as `kubelet`. */
  readonly component: string;
  /** The reporting instance: the name of the node or host. */
  readonly instance: string;
  readonly inFlight: number;
}

interface EventSeries {
  readonly name: string;
  readonly key: string;
  count: number;
  readonly first: string;
  /** A write has been attempted, so the key may exist. */
  isSent: boolean;
  isWriting: boolean;
  /** An occurrence that arrived while the previous one was being written. */
  newer: KubeObject | undefined;
}

export class EventRecorder {
  private readonly options: EventRecorderOptions;
  private readonly seriesByIdentity = new Map<string, EventSeries>();
  private readonly correlator = new EventCorrelator();
  private pendingWrites = 0;
  private stamp = 0;
  /** Events dropped because too many writes were in flight, or by a rate limit. */
  dropped = 0;

  constructor(options: EventRecorderOptions) {
    this.options = options;
  }

  record(involved: InvolvedObject, details: EventDetails & { readonly component?: string }): void {
    const { clock, instance, inFlight } = this.options;
    const { component = this.options.component } = details;
    const now = clock.now();
    const namespace = involved.namespace || 'default';
    const { identity, message } = this.correlator.aggregate(involved, details, now);
    const series = this.count(identity, namespace, involved.name, now);
    const { name, first, count } = series;
    const event = {
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name, namespace, creationTimestamp: first },
      involvedObject: involved,
      type: details.type,
      reason: details.reason,
      message: message.slice(0, 1_024),
      source: { component, host: instance },
      reportingComponent: component,
      reportingInstance: instance,
      lastTimestamp: timestamp(now),
      firstTimestamp: first,
      count,
    };
    if (!this.correlator.takeToken(involved, now, details.reason)) this.dropped += 1;
    else if (series.isWriting) series.newer = event;
    else if (this.pendingWrites >= inFlight) this.dropped += 1;
    else void this.write(series, event);
  }

  private count(identity: string, namespace: string, object: string, now: number): EventSeries {
    let series = this.seriesByIdentity.get(identity);
    if (!series) {
      const name = `${object}.${this.suffix(identity, now)}`;
      const key = `events.${toToken(namespace)}.${toToken(name)}`;
      series = {
        name,
        key,
        count: 0,
        first: timestamp(now),
        isSent: false,
        isWriting: false,
        newer: undefined,
      };
    }
    series.count += 1;
    setInLru(this.seriesByIdentity, identity, series);
    return series;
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
  private async write(series: EventSeries, event: KubeObject): Promise<void> {
    const { sink, trace } = this.options;
    this.pendingWrites += 1;
    series.isWriting = true;
    try {
      for (let next: typeof series.newer = event; next; next = series.newer) {
        series.newer = undefined;
        const { key, isSent } = series;
        series.isSent = true;
        await sink({ key, event: Object.assign(next, { count: series.count }), isFirst: !isSent });
      }
    } catch (error) {
      trace.log('debug', 'failed to write an Event', { key: series.key, error: String(error) });
    } finally {
      series.isWriting = false;
      series.newer = undefined;
      this.pendingWrites -= 1;
    }
  }
}
