// The recent versions of this process's actors, for the kinds that its view does not follow. The store keeps only 64
// versions of a key, and the reply to a retry is rebuilt from the version that its first attempt stored.
import { RecentCache } from './recent.ts';
import { type ActorRecord, decodeRecord } from './record.ts';

/** Estimated heap use of a version, apart from its value. */
const OVERHEAD_BYTES = 1_024;

export class RecentVersions {
  private readonly values: RecentCache<Uint8Array>;

  constructor(maxBytes: number) {
    this.values = new RecentCache(maxBytes);
  }

  add(key: string, revision: number, value: Uint8Array): void {
    // A small value is a part of one of Node.js's pooled buffers, all of which it would keep.
    const own = value.length < value.buffer.byteLength ? new Uint8Array(value) : value;
    this.values.set(`${revision} ${key}`, own, value.length + OVERHEAD_BYTES);
  }

  has(key: string, revision: number): boolean {
    return this.values.has(`${revision} ${key}`);
  }

  /** Drops the versions of a key that precede a revision. */
  forget(key: string, revision: number): void {
    for (const id of this.values.keys())
      if (id.endsWith(` ${key}`) && Number.parseInt(id, 10) < revision) this.values.take(id);
  }

  recordAt(key: string, revision: number): ActorRecord | undefined {
    const value = this.values.get(`${revision} ${key}`);
    return value && decodeRecord(value, key);
  }
}
