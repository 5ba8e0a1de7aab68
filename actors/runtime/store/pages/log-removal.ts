// Removes the pages of trimmed entries and of deleted actors. Whoever commits the change removes them afterwards, and
// the sweep finishes what a crash has left. Each removal can be repeated.

import { type ActorId, idOfKey, keyOf } from '../../../../messaging/identity.ts';
import type { Entry } from '../../../../messaging/ports.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type { ActorRecord } from '../record/record.ts';
import { inputPagesOf } from '../record/shared-values.ts';
import { removeInputs, sweepInput } from './input-pages.ts';
import {
  blockStart,
  blocksOf,
  type CommittedLog,
  committedLog,
  currentLog,
  headId,
  lastOfPage,
  lastPaged,
  pagesPlural,
  readBlock,
  writePages,
} from './log-pages.ts';
import type { StoredLog } from './log-runs.ts';
import {
  actorOfPage,
  deletePages,
  groupPlural,
  type IsObsolete,
  PARALLEL_PAGES,
  type PageHost,
} from './pages.ts';

const SWEEP_MS = 3_600_000;

/** The end of the last block that is trimmed, and whose pages are all written. */
export function lastRemovable({ first }: StoredLog, written: number): number {
  return blockStart(Math.min(first, written + 1)) - 1;
}

/** Removes the pages after one position and up to another. Errors: those of `deletePages`. */
export async function removePages(
  host: PageHost,
  of: CommittedLog,
  after: number,
  to: number,
): Promise<void> {
  const blocks = blocksOf(after + 1, to);
  // From the end, so that the pages that remain can still be found.
  const pagesOf = async (start: number) =>
    (await readBlock(host.bucket, of, start, to)).map(({ entry }) => entry).reverse();
  while (blocks.length > 0) {
    // The last block has a round of its own.
    const starts = blocks.splice(0, Math.min(PARALLEL_PAGES, blocks.length - 1) || 1);
    await deletePages(host, await Promise.all(starts.map(pagesOf)), isRemoved(host, of, to));
  }
}

/** The actor is deleted, or has trimmed its log up to a position. */
function isRemoved({ bucket }: PageHost, { id, uid }: Omit<CommittedLog, 'log'>, to = Infinity): IsObsolete {
  return async () => {
    const current = await currentLog(bucket, id);
    return current?.uid !== uid || current.log.first > to;
  };
}

/** An idle actor has not stored that a trim is finished. The last block shows it, since that is removed last. */
async function finishTrim(host: PageHost, of: CommittedLog): Promise<void> {
  const [after, to] = [of.log.removed ?? 0, lastRemovable(of.log, lastPaged(of.log))];
  if (to > after && (await readBlock(host.bucket, of, blockStart(to), to)).length > 0)
    await removePages(host, of, after, to);
}

/** Removes the log and the inputs of a record that was deleted outside its activation. Never rejects. */
export async function removePagesOf(host: PageHost, id: ActorId, record: ActorRecord): Promise<void> {
  await removeInputs(host, keyOf(id), inputPagesOf(record));
  await removeLog(host, committedLog(id, record));
}

/** Call it after the commit that deletes the actor. Never rejects. */
export async function removeLog(host: PageHost, of: CommittedLog): Promise<void> {
  const { bucket, world } = host;
  const full = of.log.tail.filter(({ isFull }) => isFull);
  const to = lastFull(of.log);
  if (to === 0) return;
  try {
    // These go first, since a full store takes no page.
    const paged = blockStart(lastPaged(of.log) + 1) - 1;
    await removePages(host, of, of.log.removed ?? 0, paged);
    // Only a key that was written gets a tombstone, which refuses a write that is still on its way.
    await writePages(bucket, of, full);
    await removePages(host, of, paged, to);
    const head = await bucket.get(keyOf(headId(of)));
    if (head?.operation === 'put') await deletePages(host, [[head]], isRemoved(host, of));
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

/** Checks one group of logs and inputs in each hour. The time selects the group, so a restart does not begin again. */
export class LogSweep {
  private readonly host: PageHost;
  private readonly stopping = new AbortController();
  private hour: number;
  private isRunning = false;

  constructor(host: PageHost) {
    this.host = host;
    this.hour = Math.floor(host.world.clock.now() / SWEEP_MS);
  }

  startIfDue(): void {
    const hour = Math.floor(this.host.world.clock.now() / SWEEP_MS);
    if (hour === this.hour || this.isRunning) return;
    this.hour = hour;
    this.isRunning = true;
    void Promise.all([
      this.sweep(groupPlural('heads', hour), (head) => this.check(head)),
      this.sweep(groupPlural('inputs', hour), (page) => sweepInput(this.host, page)),
    ]).then(() => {
      this.isRunning = false;
    });
  }

  private async sweep(plural: string, check: (entry: Entry) => Promise<void>): Promise<void> {
    const visit = (entry: Entry) => check(entry).catch((error) => this.warn(entry.key, error));
    await this.forEach(plural, visit).catch((error) => this.warn(plural, error));
  }

  stop(): void {
    this.stopping.abort();
  }

  private warn(key: string, error: unknown): void {
    if (!this.stopping.signal.aborted)
      this.host.world.trace.log('warn', "the sweep of actors' logs failed", { key, message: String(error) });
  }

  private async check(head: Entry): Promise<void> {
    const { host } = this;
    const { id, parts } = actorOfPage(head);
    const uid = parts[0]!;
    const current = await currentLog(host.bucket, id);
    if (current?.uid === uid) return finishTrim(host, current);
    const remove = (page: Entry) => deletePages(host, [[page]], isRemoved(host, { id, uid }));
    await this.forEach(pagesPlural(idOfKey(head.key)), remove);
    if (!this.stopping.signal.aborted) await remove(head);
  }

  private async forEach(plural: string, visit: (entry: Entry) => unknown): Promise<void> {
    const filter = `${plural}._.*`;
    for await (const event of this.host.bucket.watch({ filter, signal: this.stopping.signal })) {
      if (event.type === 'current') return;
      if (event.entry.operation === 'put') await visit(event.entry);
    }
  }
}
