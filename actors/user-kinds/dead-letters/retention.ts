// Bounds the dead letters that only repeat the answer to a client. The oldest beyond a limit are deleted.
// Every host derives the same order from its view. expiry.ts applies the same limits to the other dead letters.

import type { Timer } from '../../../messaging/ports.ts';
import { type DeadLetter, isCopy } from '../../../schemas/dead-letter.ts';
import { type Notify, readModel, type SourceHost } from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { countedAmong } from './omitted.ts';

export interface Amount {
  count: number;
  bytes: number;
}

export const PER_KIND: Amount = { count: 1_000, bytes: 16 * 2 ** 20 };
export const PER_CLUSTER: Amount = { count: 10_000, bytes: 64 * 2 ** 20 };
const COLLECT_MS = 1_000;

export interface StoredLetter {
  readonly key: string;
  readonly kind: string;
  readonly bytes: number;
  readonly revision: number;
  /** Entries for review have limits of their own, so that refused requests cannot displace them. */
  readonly isReview?: boolean;
}

/** The keys of the dead letters that exceed a limit. */
export function excessOf(
  letters: Iterable<StoredLetter>,
  perKind = PER_KIND,
  perCluster = PER_CLUSTER,
): string[] {
  const kinds = new Map<string, Amount>();
  const total = { count: 0, bytes: 0 };
  const exceeds = (used: Amount, bytes: number, limit: Amount) => {
    used.count += 1;
    used.bytes += bytes;
    return used.count > limit.count || used.bytes > limit.bytes;
  };
  const newestFirst = [...letters].sort((left, right) => right.revision - left.revision);
  return newestFirst.flatMap(({ key, kind, bytes }) => {
    if (!kinds.has(kind)) kinds.set(kind, { count: 0, bytes: 0 });
    return exceeds(kinds.get(kind)!, bytes, perKind) || exceeds(total, bytes, perCluster) ? key : [];
  });
}

class Retention {
  private readonly host: SourceHost;
  private readonly notify: Notify;
  /** Those that are not being deleted. */
  private readonly letters = new Map<string, StoredLetter>();
  private excess = new Set<string>();
  private readonly unsubscribe: () => void;
  private timer: Timer | undefined;

  constructor(host: SourceHost, notify: Notify) {
    this.host = host;
    this.notify = notify;
    // Not onEach(), which would keep every dead letter in the view.
    for (const entry of host.view.all('deadletters')) this.update(entry.key, entry);
    this.unsubscribe = host.view.onChange(({ key, now }) => this.update(key, now), ['deadletters']);
  }

  stop(): void {
    this.unsubscribe();
    this.timer?.cancel();
  }

  isExcess(key: string): boolean {
    return this.excess.has(key);
  }

  private update(key: string, entry: ViewEntry<DeadLetter> | undefined): void {
    this.excess.delete(key);
    const object = entry?.record.object;
    entry?.compact();
    if (
      !entry ||
      !object ||
      object.metadata.deletionTimestamp ||
      !isCopy(object) ||
      object.spec?.review === 'Omitted'
    ) {
      this.letters.delete(key);
      return;
    }
    const { kind = '', review } = object.spec ?? {};
    const bytes = Buffer.byteLength(JSON.stringify(object));
    this.letters.set(key, { key, kind, bytes, revision: entry.revision, isReview: review !== undefined });
    this.schedule();
  }

  private schedule(): void {
    this.timer ??= this.host.world.clock.after(COLLECT_MS, () => {
      this.timer = undefined;
      const all = [...this.letters.values()];
      const copies = excessOf(all.filter(({ isReview }) => !isReview));
      const reviews = excessOf(all.filter(({ isReview }) => isReview)).map((key) => this.letters.get(key)!);
      this.excess = new Set([...copies, ...countedAmong(this.host, reviews)]);
      for (const key of this.excess) this.notify(key);
      if (copies.length + reviews.length > 0) this.schedule();
    });
  }
}

export const retention = readModel((host, notify) => new Retention(host, notify));
