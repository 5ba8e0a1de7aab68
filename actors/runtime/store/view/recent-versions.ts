// The recent versions of this process's actors, for the kinds that its view does not follow. The store keeps only 64
// versions of a key, and the reply to a retry is rebuilt from the version that its first attempt stored.
import { RecentCache } from '../recent.ts';
import { type ActorRecord, decodeRecord } from '../record/record.ts';

/** Estimated heap use of a version, apart from its value. */
const OVERHEAD_BYTES = 1_024;
const BLOCK_BYTES = 64 * 1_024;

export class RecentVersions {
  /** By revision. */
  private readonly versions: RecentCache<{ readonly key: string; readonly value: Uint8Array }, number>;
  /** Small values share blocks. They are evicted in the order in which they came, so a block is freed whole. */
  private block = new Uint8Array(0);
  private usedBytes = 0;

  constructor(maxBytes: number) {
    this.versions = new RecentCache(maxBytes);
  }

  add(key: string, revision: number, value: Uint8Array): void {
    this.versions.set(revision, { key, value: this.own(value) }, value.length + OVERHEAD_BYTES);
  }

  has(key: string, revision: number): boolean {
    return this.versions.get(revision)?.key === key;
  }

  /** Drops the versions of a key that precede a revision. */
  forget(key: string, revision: number): void {
    for (const at of this.versions.keys()) if (at < revision && this.has(key, at)) this.versions.take(at);
  }

  recordAt(key: string, revision: number): ActorRecord | undefined {
    const version = this.versions.get(revision);
    return version?.key === key ? decodeRecord(version.value, key) : undefined;
  }

  /** A small value is a part of one of Node.js's pooled buffers, all of which it would keep. */
  private own(value: Uint8Array): Uint8Array {
    if (value.length === value.buffer.byteLength) return value;
    if (value.length > BLOCK_BYTES / 16) return new Uint8Array(value);
    if (this.usedBytes + value.length > this.block.length) {
      this.block = new Uint8Array(BLOCK_BYTES);
      this.usedBytes = 0;
    }
    const start = this.usedBytes;
    this.block.set(value, start);
    this.usedBytes += value.length;
    return this.block.subarray(start, this.usedBytes);
  }
}
