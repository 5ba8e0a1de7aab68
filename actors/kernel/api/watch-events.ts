// Turns changes into encoded watch events, once for all watchers, and batches them for a gateway.
import { encode } from '../../../messaging/envelope.ts';
import type { Clock, Timer } from '../../../messaging/ports.ts';
import { inVersion } from '../../../schemas/kind.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { objectRevisionOf, present, presentRecord } from '../store/record.ts';
import type { Change } from '../store/view-entry.ts';
import { type Criteria, passes } from './listing.ts';
import { withImpliedManager } from './ownership/update.ts';

export type ChangeType = 'ADDED' | 'MODIFIED' | 'DELETED';

export interface EncodedEvent {
  readonly data: Uint8Array;
  readonly resourceVersion: string;
}

/** A batch is sent before it would exceed this size. */
const BATCH_BYTES = 64 * 1024;
const NEWLINE = Uint8Array.of(10);

/** Undefined if a watcher with these criteria is not told of the change. */
export function typeOf({ now, before }: Change, criteria: Criteria): ChangeType | undefined {
  // Only the actor's own state has changed.
  if (now && before && objectRevisionOf(now) <= before.revision) return undefined;
  const hasSelector = criteria.labels !== undefined || criteria.fields !== undefined;
  const isIn = now !== undefined && (!hasSelector || passes(now.record.object, criteria));
  const wasIn = before !== undefined && (!hasSelector || passes(before.record.object, criteria));
  if (isIn) return wasIn ? 'MODIFIED' : 'ADDED';
  return wasIn ? 'DELETED' : undefined;
}

export function objectOf({ now, before, revision }: Change, type: ChangeType): KubeObject {
  if (type === 'DELETED') return present((now ?? before)!.record.object, revision);
  return presentRecord(now!.record, now!.revision);
}

/** `forGateway` adds the implied `managedFields`, as the Kubernetes API shows them. */
export function encodeEvent(type: string, given: KubeObject, kind: Kind, forGateway: boolean): EncodedEvent {
  const object = inVersion(given, kind);
  return {
    data: encode({ type, object: forGateway ? withImpliedManager(object, kind) : object }),
    resourceVersion: object.metadata.resourceVersion!,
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
  const event = latest.events.get(form) ?? encodeEvent(type, objectOf(change, type), kind, forGateway);
  latest.events.set(form, event);
  return event;
}

/** Joins the events of one event loop turn into lines of JSON. */
export class EventBatch {
  private readonly clock: Clock;
  private readonly maxBytes: number;
  private readonly send: (lines: EncodedEvent) => void;
  private chunks: Uint8Array[] = [];
  private bytes = 0;
  private resourceVersion = '';
  private timer: Timer | undefined;

  /** `send` gets the resource version of the last event, and must not throw. */
  constructor(clock: Clock, maxPayloadBytes: number, send: (lines: EncodedEvent) => void) {
    this.clock = clock;
    this.maxBytes = Math.min(BATCH_BYTES, maxPayloadBytes / 2);
    this.send = send;
  }

  /** False for an event that is larger than a batch: its implied `managedFields` might not fit in a message. */
  add({ data, resourceVersion }: EncodedEvent): boolean {
    if (data.length >= this.maxBytes) return false;
    if (this.bytes + data.length > this.maxBytes) this.flush();
    this.chunks.push(data, NEWLINE);
    this.bytes += data.length + 1;
    this.resourceVersion = resourceVersion;
    this.timer ??= this.clock.after(0, () => this.flush());
    return true;
  }

  flush(): void {
    const { chunks, bytes, resourceVersion } = this;
    this.clear();
    if (bytes > 0) this.send({ data: Buffer.concat(chunks, bytes), resourceVersion });
  }

  clear(): void {
    this.timer?.cancel();
    this.timer = undefined;
    this.chunks = [];
    this.bytes = 0;
  }
}
