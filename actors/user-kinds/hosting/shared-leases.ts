// The leases bucket as the kinds of one process share it. Each kind watches its own leases, and one watch of the store
// serves them all, because an account may have few JetStream consumers.
//
// The bucket keeps one value per key, so the newest entries are its whole history, and a reader that lags needs only
// those. The memory of this process is therefore bounded by the size of the bucket.
import type { Bucket, Clock, Entry, WatchEvent, WatchOptions } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { OpenBuckets } from '../../resources/index.ts';

const ALL_GROUPS = '>';
const WRITES_PER_TURN = 128;

/** The same buckets. A watch of their leases has no filter, or that of one shard group: `<plural>.*`. */
export function withSharedLeases(opened: OpenBuckets): OpenBuckets {
  const bucket = opened.buckets.leases;
  let shared: SharedWatch | undefined;
  const read = (options: WatchOptions) => {
    if (!shared?.isOpen) shared = new SharedWatch(bucket);
    return shared.read(options);
  };
  return withLeaseMethods(opened, {
    watch: (options = {}) => ({ [Symbol.asyncIterator]: () => read(options) }),
  });
}

/**
 * Spreads a burst of lease writes over turns of the event loop. The leases of many kinds would otherwise delay the
 * heartbeats of a slow process, which then has to write them all again. A write never waits for another's reply.
 */
export function withPacedLeases(opened: OpenBuckets, clock: Clock): OpenBuckets {
  let [pending, delayed] = [0, 0];
  let turn = Promise.resolve();
  const update: Bucket['update'] = async (...args) => {
    pending += 1;
    try {
      if (pending > WRITES_PER_TURN) {
        if (delayed++ % WRITES_PER_TURN === 0) turn = turn.then(() => clock.sleep(0));
        await turn;
      }
      return await opened.buckets.leases.update(...args);
    } finally {
      pending -= 1;
    }
  };
  return withLeaseMethods(opened, { update });
}

function withLeaseMethods(opened: OpenBuckets, methods: Partial<Bucket>): OpenBuckets {
  const bucket = opened.buckets.leases;
  const leases: Bucket = {
    name: bucket.name,
    get: (...args) => bucket.get(...args),
    getRevision: (...args) => bucket.getRevision(...args),
    history: (...args) => bucket.history(...args),
    update: (...args) => bucket.update(...args),
    put: (...args) => bucket.put(...args),
    delete: (...args) => bucket.delete(...args),
    trim: (...args) => bucket.trim(...args),
    usage: () => bucket.usage(),
    lastRevision: () => bucket.lastRevision(),
    watch: (...args) => bucket.watch(...args),
    ...methods,
  };
  return { ...opened, buckets: { ...opened.buckets, leases } };
}

interface Reader {
  readonly group: string;
  readonly unread: Map<string, Entry>;
  wake(): void;
}

/** One watch of the store. It ends with its last reader, and its failure is that of every reader. */
class SharedWatch {
  private readonly bucket: Bucket;
  private readonly closing = new AbortController();
  private readonly entries = new Map<string, Entry>();
  /** By group. */
  private readonly readers = new Map<string, Set<Reader>>();
  /** Undefined until the existing entries are loaded. */
  private revision: number | undefined;
  private failure: unknown;

  constructor(bucket: Bucket) {
    this.bucket = bucket;
    void this.follow();
  }

  get isOpen(): boolean {
    return !this.closing.signal.aborted;
  }

  async *read({ filter = ALL_GROUPS, fromRevision = 1, signal }: WatchOptions): AsyncGenerator<WatchEvent> {
    const reader = this.addReader(groupOf(filter));
    const wake = () => reader.wake();
    signal?.addEventListener('abort', wake);
    try {
      await this.checkExists(fromRevision - 1);
      for (let isCurrent = false; this.isOpen && !signal?.aborted; ) {
        const entry = reader.unread.values().next().value;
        if (entry) {
          reader.unread.delete(entry.key);
          if (entry.revision >= fromRevision) yield { type: 'entry', entry };
        } else if (!isCurrent && this.revision !== undefined) {
          isCurrent = true;
          yield { type: 'current', revision: Math.max(this.revision, fromRevision - 1) };
        } else {
          await new Promise<void>((resolve) => {
            reader.wake = resolve;
          });
        }
      }
      if (this.failure && !signal?.aborted) throw this.failure;
    } finally {
      signal?.removeEventListener('abort', wake);
      this.removeReader(reader);
    }
  }

  private addReader(group: string): Reader {
    const reader: Reader = { group, unread: new Map(), wake() {} };
    const prefix = group === ALL_GROUPS ? '' : `${group}.`;
    for (const entry of this.entries.values()) if (entry.key.startsWith(prefix)) append(reader.unread, entry);
    this.readers.set(group, (this.readers.get(group) ?? new Set<Reader>()).add(reader));
    return reader;
  }

  private removeReader(reader: Reader): void {
    const readers = this.readers.get(reader.group)!;
    readers.delete(reader);
    if (readers.size === 0) this.readers.delete(reader.group);
    if (this.readers.size === 0) this.closing.abort();
  }

  private wakeAll(): void {
    for (const readers of this.readers.values()) for (const reader of readers) reader.wake();
  }

  /** A reader that resumes can be ahead of this watch, but ahead of the store only if the bucket was recreated. */
  private async checkExists(revision: number): Promise<void> {
    if (revision <= (this.revision ?? 0) || revision <= (await this.bucket.lastRevision())) return;
    throw new TroupeError('GONE', `bucket "${this.bucket.name}" no longer has revision ${revision}`);
  }

  private async follow(): Promise<void> {
    try {
      for await (const event of this.bucket.watch({ signal: this.closing.signal })) {
        if (event.type === 'entry') this.add(event.entry);
        else {
          this.revision = event.revision;
          this.wakeAll();
        }
      }
    } catch (error) {
      this.failure = error;
    }
    this.closing.abort();
    this.wakeAll();
  }

  private add({ key, value, revision, operation, createdAt }: Entry): void {
    // The value can be a slice of a network buffer, which it would keep in memory.
    const entry = { key, value: new Uint8Array(value), revision, operation, createdAt };
    append(this.entries, entry);
    if (this.revision !== undefined) this.revision = entry.revision;
    for (const group of [groupOf(key), ALL_GROUPS]) {
      for (const reader of this.readers.get(group) ?? []) {
        append(reader.unread, entry);
        reader.wake();
      }
    }
  }
}

const groupOf = (key: string) => key.split('.', 1)[0]!;

/** Keeps the map in the order of revisions. */
function append(entries: Map<string, Entry>, entry: Entry): void {
  entries.delete(entry.key);
  entries.set(entry.key, entry);
}
