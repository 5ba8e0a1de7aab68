// Removes the pages of trimmed entries and of deleted actors. Whoever commits the change removes them afterwards, and
// the sweep finishes what a crash has left. Each removal can be repeated.
//
// A store that goes back can lose that commit. So a removal ends with the epoch in which it began.

import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Bucket, Entry, World } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { EpochBucket } from './epoch.ts';
import {
  blockStart,
  blocksOf,
  type CommittedLog,
  currentLog,
  headId,
  headsPlural,
  lastOfPage,
  lastPaged,
  PARALLEL_PAGES,
  pagesPlural,
  readBlock,
  writePages,
} from './log-pages.ts';
import { decodeRecord, type StoredLog } from './record.ts';

const SWEEP_MS = 3_600_000;

interface LogHost {
  readonly world: World;
  readonly bucket: Bucket;
}

/** The end of the last block that is trimmed, and whose pages are all written. */
export function lastRemovable({ first }: StoredLog, written: number): number {
  return blockStart(Math.min(first, written + 1)) - 1;
}

/** Removes the pages after one position and up to another. */
export async function removePages(
  bucket: Bucket,
  of: CommittedLog,
  after: number,
  to: number,
  remove = removerOf(bucket),
): Promise<void> {
  const blocks = blocksOf(after + 1, to);
  const last = blocks.pop();
  // From the end, so that the pages that remain can still be found.
  const removeBlock = async (start: number) => {
    for (const page of (await readBlock(bucket, of, start, to)).reverse()) await remove(page);
  };
  await inParallel(blocks, PARALLEL_PAGES, removeBlock);
  if (last) await removeBlock(last);
}

/** An idle actor has not stored that a trim is finished. The last block shows it, since that is removed last. */
async function finishTrim(bucket: Bucket, of: CommittedLog, remove: Remover): Promise<void> {
  const [after, to] = [of.log.removed ?? 0, lastRemovable(of.log, lastPaged(of.log))];
  if (to > after && (await readBlock(bucket, of, blockStart(to), to)).length > 0)
    await removePages(bucket, of, after, to, remove);
}

/** Call it after the commit that deletes the actor. Never rejects. */
export async function removeLog({ bucket, world }: LogHost, of: CommittedLog): Promise<void> {
  const full = of.log.tail.filter(({ isFull }) => isFull);
  const to = lastFull(of.log);
  if (to === 0) return;
  const remove = removerOf(bucket);
  try {
    // These go first, since a full store takes no page.
    const paged = blockStart(lastPaged(of.log) + 1) - 1;
    await removePages(bucket, of, of.log.removed ?? 0, paged, remove);
    // Only a key that was written gets a tombstone, which refuses a write that is still on its way.
    await writePages(bucket, of, full);
    await removePages(bucket, of, paged, to, remove);
    const head = await bucket.get(keyOf(headId(of)));
    if (head?.operation === 'put') await remove(head);
  } catch (error) {
    if (hasCode(error, 'GONE')) return;
    const fields = { key: keyOf(of.id), message: String(error) };
    world.trace.log('warn', 'the log of a deleted actor stays until the next sweep', fields);
  }
}

function lastFull(log: StoredLog): number {
  const page = log.tail.findLast(({ isFull }) => isFull);
  return page ? lastOfPage(page) : lastPaged(log);
}

type Remover = (entry: Pick<Entry, 'key' | 'revision'>) => Promise<void>;

/** Errors of the result: `GONE` in a later epoch; those of the store. */
function removerOf(bucket: EpochBucket): Remover {
  const epoch = bucket.epoch?.revision;
  return async ({ key, revision }) => {
    if (bucket.epoch?.revision !== epoch) throw new TroupeError('GONE', 'the store has begun a new epoch');
    await bucket.delete(key, revision).catch((error: unknown) => {
      if (!hasCode(error, 'STALE_REVISION')) throw error;
    });
  };
}

/** Checks one group of logs in each hour. The time selects the group, so a restart does not begin again. */
export class LogSweep {
  private readonly host: LogHost;
  private readonly stopping = new AbortController();
  private hour: number;
  private isRunning = false;

  constructor(host: LogHost) {
    this.host = host;
    this.hour = Math.floor(host.world.clock.now() / SWEEP_MS);
  }

  startIfDue(): void {
    const hour = Math.floor(this.host.world.clock.now() / SWEEP_MS);
    if (hour === this.hour || this.isRunning) return;
    this.hour = hour;
    this.isRunning = true;
    const filter = `${headsPlural(hour)}._.*`;
    void this.forEach(filter, (head) => this.check(head).catch((error) => this.warn(head.key, error)))
      .catch((error) => this.warn(filter, error))
      .then(() => {
        this.isRunning = false;
      });
  }

  stop(): void {
    this.stopping.abort();
  }

  private warn(key: string, error: unknown): void {
    if (!this.stopping.signal.aborted)
      this.host.world.trace.log('warn', "the sweep of actors' logs failed", { key, message: String(error) });
  }

  private async check(head: Entry): Promise<void> {
    const { bucket } = this.host;
    const id = idOfKey(head.key);
    const [plural = '', namespace = '', uid] = id.name.split('/');
    const { actor } = decodeRecord(head.value, head.key).object.spec!;
    const remove = removerOf(bucket);
    const current = await currentLog(bucket, { plural, namespace, name: String(actor) });
    if (current && current.uid === uid) return finishTrim(bucket, current, remove);
    await this.forEach(`${pagesPlural(id)}._.*`, remove);
    if (!this.stopping.signal.aborted) await remove(head);
  }

  private async forEach(filter: string, visit: (entry: Entry) => unknown): Promise<void> {
    for await (const event of this.host.bucket.watch({ filter, signal: this.stopping.signal })) {
      if (event.type === 'current') return;
      if (event.entry.operation === 'put') await visit(event.entry);
    }
  }
}
