// Lets the watchers of one tenant that have equal criteria and representations share one watch of the NATS API.
//
// Each watcher starts with a watch of its own, so a host checks its start revision and sends what it has missed. Two
// watches with equal criteria that have reached the same revision have the same future, so one of them then takes over
// the watchers of the other. Authorization, timeouts and the limit of unread bytes belong to each watcher's request.
import { type FlowControl, tenantOf } from '../../actors/flow-control/flow-control.ts';
import { BATCH_BYTES, fanOutPauseMs } from '../../actors/resources/index.ts';
import type { WatchEvent } from '../../client/index.ts';
import type { ChangesCriteria, RawClient } from '../../client/raw-client.ts';
import type { WatchBatch } from '../../client/watch-stream.ts';
import type { Timer } from '../../messaging/ports.ts';
import { ABORTED } from '../../messaging/shared-abort.ts';
import { ADMINISTRATOR } from '../../schemas/access/user.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { lineOf, type Representation } from './representation.ts';
import type { Target } from './target.ts';

/** The most bytes and watchers that are written to without looking at the clock. */
const PIECE_BYTES = 256 * 1_024;
const PIECE_WATCHERS = 32;

export interface Watcher {
  readonly allowsBookmarks: boolean;
  readonly signal: AbortSignal;
  /** Must not modify the lines. An exception ends only this watcher. */
  readonly push: (lines: Uint8Array) => void;
}

interface Member extends Watcher {
  watch: SharedWatch;
  /** The `receivedBytes` of its watch when it joined. It already has the lines before that. */
  offset: number;
  readonly end: (error?: unknown) => void;
}

interface Batch {
  readonly offset: number;
  readonly isBookmark: boolean;
  readonly chunks: Uint8Array[];
  bytes: number;
}

export class SharedWatches {
  readonly control: FlowControl;
  /** The watch with the most watchers, for each criteria and last received revision. */
  readonly byPosition = new Map<string, SharedWatch>();
  private readonly maxQueuedBytes: number;
  private readonly queuedBytes = new Map<string, number>();

  /** `maxQueuedBytes` limits the events of one tenant that wait to be written. */
  constructor(control: FlowControl, maxQueuedBytes: number) {
    this.control = control;
    this.maxQueuedBytes = maxQueuedBytes;
  }

  /**
   * Sends the changes as lines of JSON. Resolves when the watcher's signal is aborted, or when events arrive faster
   * than they can be written. Errors: those of `push` and of {@link RawClient.changes}.
   */
  async follow(
    raw: RawClient,
    { kind, id }: Target,
    criteria: ChangesCriteria,
    representation: Representation,
    watcher: Watcher,
  ): Promise<void> {
    if (watcher.signal.aborted) return;
    const tenant = tenantOf(raw.requester.onBehalfOf ?? ADMINISTRATOR);
    const { labelSelector, fieldSelector } = criteria;
    // A watch keeps the schema that a custom kind had at its start.
    const key = JSON.stringify([
      tenant,
      id,
      kind.revision,
      labelSelector,
      fieldSelector,
      representation.form,
    ]);
    const watch = new SharedWatch(this, tenant, key);
    const ended = watch.add(watcher);
    const signal = watch.closed.signal;
    void watch.read(raw.changeBatches(id, { ...criteria, signal }), kind, representation);
    await ended;
  }

  /** Returns false if the tenant is now over its limit. */
  countQueued(tenant: string, bytes: number): boolean {
    const total = (this.queuedBytes.get(tenant) ?? 0) + bytes;
    if (total === 0) this.queuedBytes.delete(tenant);
    else this.queuedBytes.set(tenant, total);
    return total <= this.maxQueuedBytes;
  }
}

class SharedWatch {
  readonly closed = new AbortController();
  private readonly all: SharedWatches;
  private readonly tenant: string;
  private readonly key: string;
  private readonly members = new Set<Member>();
  private readonly queue: Batch[] = [];
  private receivedBytes = 0;
  /** Empty before the first event and after the last. */
  private position = '';
  private writing: Promise<void> | undefined;
  private pause: Timer | undefined;

  constructor(all: SharedWatches, tenant: string, key: string) {
    this.all = all;
    this.tenant = tenant;
    this.key = key;
  }

  add({ allowsBookmarks, signal, push }: Watcher): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = () => end();
      const end = (error?: unknown) => {
        signal.removeEventListener('abort', leave);
        member.watch.remove(member);
        if (error) reject(error);
        else resolve();
      };
      const member: Member = { allowsBookmarks, signal, push, end, watch: this, offset: 0 };
      this.members.add(member);
      signal.addEventListener('abort', leave);
    });
  }

  /** Never rejects. */
  async read(
    events: AsyncIterable<WatchEvent | WatchBatch>,
    kind: Kind,
    representation: Representation,
  ): Promise<void> {
    let failure: unknown;
    try {
      for await (const event of events) {
        if (this.members.size === 0) break;
        const { lines, resourceVersion } = asBatch(event, representation);
        // Events that expire are all deleted at the latest revision, so it does not identify a place in their stream.
        const position = kind.plural === 'events' ? '' : `${resourceVersion} ${this.key}`;
        if (!this.receive(lines, event.type === 'BOOKMARK')) break;
        if (this.members.size > 0) this.moveTo(position);
      }
    } catch (error) {
      failure = error;
    }
    this.moveTo('');
    await this.flush();
    for (const member of this.members) member.end(failure);
  }

  /** Returns false if the tenant has too many events queued. */
  private receive(lines: Uint8Array, isBookmark: boolean): boolean {
    const offset = this.receivedBytes;
    this.receivedBytes += lines.length;
    // The host paces one copy of each event.
    if (this.members.size === 1 && this.isWritten) {
      this.write([...this.members], lines, { offset, isBookmark });
      return true;
    }
    let batch = this.queue.at(-1);
    if (!batch || batch.isBookmark || isBookmark || batch.bytes + lines.length > BATCH_BYTES) {
      batch = { offset, isBookmark, chunks: [], bytes: 0 };
      this.queue.push(batch);
    }
    batch.chunks.push(lines);
    batch.bytes += lines.length;
    const hasRoom = this.all.countQueued(this.tenant, lines.length);
    if (!this.pause || this.queue.length > 1) void this.flush();
    return hasRoom;
  }

  /** Ends the pause. After the last event, it resolves when the queue is empty. */
  private flush(): Promise<void> | undefined {
    this.pause?.cancel();
    this.pause = undefined;
    if (this.queue.length > 0) this.writing ??= this.writeQueue();
    return this.writing;
  }

  private async writeQueue(): Promise<void> {
    const { clock, pacer } = this.all.control;
    let parts = 0;
    // The last batch can still grow, so it waits for the end of the pause, unless the watch has ended.
    do {
      const batch = this.queue.shift()!;
      const { chunks, bytes } = batch;
      parts += chunks.length;
      const lines = chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks, bytes);
      const waiting = [...this.members];
      const count = Math.min(PIECE_WATCHERS, Math.ceil(PIECE_BYTES / bytes));
      do await pacer.run(this.tenant, () => this.write(waiting.splice(0, count), lines, batch));
      while (waiting.length > 0);
      this.all.countQueued(this.tenant, -bytes);
    } while (this.queue.length > (this.position === '' ? 0 : 1));
    this.writing = undefined;
    this.merge();
    if (this.position !== '')
      this.pause = clock.after(fanOutPauseMs(this.members.size, parts), () => void this.flush());
  }

  private write(
    members: readonly Member[],
    lines: Uint8Array,
    { offset, isBookmark }: Pick<Batch, 'offset' | 'isBookmark'>,
  ): void {
    for (const member of members) {
      if (!this.members.has(member) || (isBookmark && !member.allowsBookmarks)) continue;
      const known = member.offset - offset;
      try {
        if (known < lines.length) member.push(known > 0 ? lines.subarray(known) : lines);
      } catch (error) {
        member.end(error);
      }
    }
  }

  private get isWritten(): boolean {
    return !this.writing && this.queue.length === 0;
  }

  /** The watchers skip the queue of the other watch, so they move only when they have everything up to its position. */
  private merge(): void {
    const other = this.all.byPosition.get(this.position);
    if (!other || other === this || !this.isWritten) return;
    for (const member of this.members) {
      member.watch = other;
      member.offset = other.receivedBytes;
      other.members.add(member);
      this.remove(member);
    }
  }

  private moveTo(position: string): void {
    const { byPosition } = this.all;
    if (byPosition.get(this.position) === this) byPosition.delete(this.position);
    this.position = position;
    if (position === '') return;
    const other = byPosition.get(position);
    if (!other || other.members.size < this.members.size) byPosition.set(position, this);
    other?.merge();
    this.merge();
  }

  private remove(member: Member): void {
    this.members.delete(member);
    if (this.members.size > 0) return;
    this.moveTo('');
    this.closed.abort(ABORTED);
  }
}

/** Bookmarks and large objects arrive as single events, and a batch has whole objects. */
function asBatch(event: WatchEvent | WatchBatch, representation: Representation): WatchBatch {
  const format = (one: WatchEvent) => lineOf(representation.event(one));
  if (event.type !== 'BATCH')
    return {
      type: 'BATCH',
      lines: Buffer.from(format(event)),
      resourceVersion: event.object.metadata.resourceVersion!,
    };
  if (!representation.form?.isMetadata) return event;
  const lines = Buffer.from(event.lines).toString().split('\n').slice(0, -1);
  return { ...event, lines: Buffer.from(lines.map((line) => format(JSON.parse(line))).join('')) };
}
