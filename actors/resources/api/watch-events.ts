// Turns changes into encoded watch events, once for all watchers, and batches them for a gateway.
import { encode } from '../../../messaging/envelope.ts';
import type { Clock, Timer } from '../../../messaging/ports.ts';
import { asServed } from '../../../schemas/kind.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Change, ViewEntry } from '../../runtime/index.ts';
import { presentRecord, withResourceVersion } from '../definition/stored-objects.ts';
import { withImpliedManager } from '../verbs/ownership/update.ts';
import { storedJson } from './stored-object.ts';

export type ChangeType = 'ADDED' | 'MODIFIED' | 'DELETED';

export interface EncodedEvent {
  readonly data: Uint8Array;
  readonly resourceVersion: string;
  /** The number of batches that contain this event. */
  batches: number;
}

/** A batch is sent before it would exceed this size. */
export const BATCH_BYTES = 64 * 1024;
/**
 * After a change with many watchers, each watcher pauses this long per other watcher, so that the fan-out leaves the
 * host time for writes. Sending a batch takes about a third of this time.
 */
const PAUSE_MS_PER_WATCHER = 0.5;
const MAX_PAUSE_MS = 100;
/** After a batch of one change, a pause may only add latency. A short one shows whether changes come faster. */
const PROBE_SHARE = 1 / 4;
const NEWLINE = Uint8Array.of(10);
const CLOSE_BRACE = Uint8Array.of(125);

/** The event type for a watcher with this filter; undefined if it gets no event for the change. */
export function watchEventType(
  { now, before }: Change,
  isSelected: (entry: ViewEntry) => boolean,
): ChangeType | undefined {
  // Only the actor's own state has changed.
  if (now && before && now.objectRevision <= before.revision) return undefined;
  return changeType(before !== undefined && isSelected(before), now !== undefined && isSelected(now));
}

/** The event type for an object that matched a watch before a change, after it, or both. */
export function changeType(wasIn: boolean, isIn: boolean): ChangeType | undefined {
  if (isIn) return wasIn ? 'MODIFIED' : 'ADDED';
  return wasIn ? 'DELETED' : undefined;
}

/** As in Kubernetes, `DELETED` has the last object that the watch selected, with the version of the change. */
export function watchEventObject({ now, before, revision }: Change, type: ChangeType): KubeObject {
  if (type === 'DELETED') return withResourceVersion(before!.record.object, revision);
  return presentRecord(now!.record, now!.revision);
}

/** `forGateway` adds the implied `managedFields`, as the Kubernetes API shows them. */
export function encodeEvent(type: string, given: KubeObject, kind: Kind, forGateway: boolean): EncodedEvent {
  const object = asServed(given, kind);
  return {
    data: encode({ type, object: forGateway ? withImpliedManager(object, kind) : object }),
    resourceVersion: object.metadata.resourceVersion!,
    batches: 0,
  };
}

/** A view calls all listeners of one change in a row, so only the latest change is cached. */
let latest: { readonly change: Change; readonly events: Map<string, EncodedEvent> } | undefined;

export function encodeChange(
  change: Change,
  type: ChangeType,
  kind: Kind,
  forGateway: boolean,
): EncodedEvent {
  if (latest?.change !== change) latest = { change, events: new Map() };
  const form = `${type} ${kind.apiVersion} ${forGateway}`;
  const event =
    latest.events.get(form) ??
    storedEvent(change, type, kind, forGateway) ??
    encodeEvent(type, watchEventObject(change, type), kind, forGateway);
  latest.events.set(form, event);
  return event;
}

function storedEvent({ now }: Change, type: ChangeType, kind: Kind, forGateway: boolean) {
  const parts = type !== 'DELETED' && storedJson(now!, kind, forGateway ? {} : undefined);
  if (!parts) return undefined;
  const data = Buffer.concat([Buffer.from(`{"type":"${type}","object":`), ...parts, CLOSE_BRACE]);
  return { data, resourceVersion: String(now!.objectRevision), batches: 0 };
}

/** The pause after a batch that went to this many watchers, and joined this many parts. */
export function fanOutPauseMs(watchers: number, parts: number): number {
  const fullMs = Math.min(PAUSE_MS_PER_WATCHER * (watchers - 1), MAX_PAUSE_MS);
  return Math.floor(parts > 1 ? fullMs : fullMs * PROBE_SHARE);
}

/** Receives the resource version of the batch's last event. Must not throw. */
type SendBatch = (lines: Uint8Array, resourceVersion: string) => void;

/** Joins the events of one event loop turn, or of one pause, into lines of JSON. */
export class EventBatch {
  private readonly clock: Clock;
  private readonly maxBytes: number;
  private readonly send: SendBatch;
  private chunks: Uint8Array[] = [];
  private bytes = 0;
  private last: EncodedEvent | undefined;
  private pausedUntil = 0;
  private timer: Timer | undefined;

  constructor(clock: Clock, maxPayloadBytes: number, send: SendBatch) {
    this.clock = clock;
    this.maxBytes = Math.min(BATCH_BYTES, maxPayloadBytes / 2);
    this.send = send;
  }

  /** False for an event that is larger than a batch: its implied `managedFields` might not fit in a message. */
  add(event: EncodedEvent): boolean {
    const { data } = event;
    if (data.length >= this.maxBytes) return false;
    if (this.bytes + data.length > this.maxBytes) this.flush();
    this.chunks.push(data, NEWLINE);
    this.bytes += data.length + 1;
    this.last = event;
    event.batches += 1;
    this.timer ??= this.clock.after(Math.max(0, this.pausedUntil - this.clock.monotonic()), () =>
      this.flush(),
    );
    return true;
  }

  flush(): void {
    const { chunks, bytes, last } = this;
    this.clear();
    if (!last) return;
    this.pausedUntil = this.clock.monotonic() + fanOutPauseMs(last.batches, chunks.length / 2);
    this.send(Buffer.concat(chunks, bytes), last.resourceVersion);
  }

  clear(): void {
    this.timer?.cancel();
    this.timer = undefined;
    this.chunks = [];
    this.bytes = 0;
    this.last = undefined;
  }
}
