// Makes the cleaner's copies. The cleaner takes only old records, so this copies young ones, which others are using.
import { RESERVE_KEY } from '../../../actors/runtime/store/compaction/reserve.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { pick } from '../generated-releases.ts';
import type { Journal } from './journal.ts';
import type { Site } from './service.ts';

export async function keepCopying(
  { tool, clock }: Site,
  journal: Journal,
  signal: AbortSignal,
): Promise<void> {
  const random = seededRandom(journal.plan.seed).fork('copies');
  const bucket = await tool.store.bucket('troupe_dev', { create: false });
  const copy = async (key: string, revision: number) => {
    await clock.sleep(random.below(pick(random, [5, 100, 3_000, 60_000])), signal);
    const entry = await bucket.get(key);
    if (signal.aborted || entry?.revision !== revision) return;
    await bucket.copy!(entry);
    journal.note(`  ${key} is copied`);
  };
  let failure: unknown;
  for await (const event of bucket.watch({ signal })) {
    if (event.type !== 'entry' || event.entry.key === RESERVE_KEY || random.next() < 0.5) continue;
    copy(event.entry.key, event.entry.revision).catch((error) => {
      if (error.code !== 'STALE_REVISION') failure = error;
    });
    if (failure) throw failure;
  }
}
