// The headers after the index's checkpoint, which the look-ups of one process share. Each reads only what is new, so
// frequent lists do not multiply the traffic of a busy store.
import type { Entry } from '../../../../messaging/ports.ts';

const MAX_BYTES = 16 * 2 ** 20;
const OVERHEAD_BYTES = 256;
const EMPTY = new Uint8Array(0);

/** Reports the headers after a revision. Resolves to a revision that is not below any write that preceded the call. */
export type ReadHeaders = (after: number, onEntry: (entry: Entry) => void) => Promise<number>;

export class RecentHeaders {
  /** The last header of each key that was written after `after` and up to `revision`, the oldest first. */
  private readonly headers = new Map<string, Entry>();
  private after = 0;
  private revision = 0;
  private checkpoint = 0;
  private bytes = 0;
  private reading: Promise<unknown> = Promise.resolve();

  /** Like `source`, but it may omit a header whose key has a later one. Calls take turns. */
  read(source: ReadHeaders, checkpoint: number, onEntry: (entry: Entry) => void): Promise<number> {
    const read = this.reading.then(() => this.readInTurn(source, checkpoint, onEntry));
    this.reading = read.catch(() => this.restart(0));
    return read;
  }

  private async readInTurn(
    source: ReadHeaders,
    checkpoint: number,
    onEntry: (entry: Entry) => void,
  ): Promise<number> {
    if (checkpoint < this.after || checkpoint > this.revision) this.restart(checkpoint);
    // A concurrent look-up may still have the previous checkpoint.
    if (checkpoint > this.checkpoint)
      [this.after, this.checkpoint] = [Math.max(this.after, this.checkpoint), checkpoint];
    for (const entry of this.headers.values()) {
      if (entry.revision > checkpoint) onEntry(entry);
      else if (entry.revision <= this.after) this.remove(entry);
    }
    this.revision = await source(this.revision, (entry) => {
      onEntry(entry);
      if (this.bytes <= MAX_BYTES) this.add({ ...entry, value: EMPTY });
    });
    if (this.bytes > MAX_BYTES) this.restart(this.revision);
    return this.revision;
  }

  private add(entry: Entry): void {
    const earlier = this.headers.get(entry.key);
    if (earlier) this.remove(earlier);
    this.headers.set(entry.key, entry);
    this.bytes += bytesOf(entry);
  }

  private remove(entry: Entry): void {
    this.headers.delete(entry.key);
    this.bytes -= bytesOf(entry);
  }

  private restart(revision: number): void {
    this.headers.clear();
    [this.after, this.checkpoint, this.revision, this.bytes] = [revision, revision, revision, 0];
  }
}

function bytesOf({ key, terms = '' }: Entry): number {
  return key.length + terms.length + OVERHEAD_BYTES;
}
