// When a store has so many removed entries that the cleaner (cleaner.ts) runs. Pure.
import type { BucketUsage } from '../../../../messaging/ports.ts';

export const CLEANER_LIMITS = {
  /** A store is aged while its removed entries exceed this number, and `perKept` for each kept one. */
  removed: 50_000,
  perKept: 10,
  /** An original stays for longer than nats-server's sync interval, so a power cut cannot take it and its copy. */
  originalMs: 150_000,
};

export function toleratedRemovals({ entries }: BucketUsage): number {
  return Math.max(CLEANER_LIMITS.removed, CLEANER_LIMITS.perKept * entries);
}

export function isAged(usage: BucketUsage): boolean {
  return (usage.removed ?? 0) > toleratedRemovals(usage);
}
