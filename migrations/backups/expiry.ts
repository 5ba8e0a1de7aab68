// The backups of 0.10.0 have no writer and no expiry, and the volume snapshots of 0.9.0 do not record their schedule.

const LIFETIME_MS = 30 * 86_400_000;

interface Backup {
  readonly takenAt: number;
  readonly writer?: string;
  readonly expiresAt?: number;
}

/** The writer as the machine `reader` sees it. A backup without one counts as that of every machine. */
export const writerOf = ({ writer }: Pick<Backup, 'writer'>, reader: string): string => writer ?? reader;

export const expiryOf = ({ takenAt, expiresAt }: Backup, upgradedAt = 0): number =>
  expiresAt ?? Math.max(takenAt, upgradedAt) + LIFETIME_MS;

/**
 * The expiry of each backup of one writer. 0.10.0 may have held old backups, so their lifetime starts at the upgrade,
 * as far as the backups show it. `writerSince` is the time of the first upload with the writer's name.
 */
export function expiriesOf(newestFirst: readonly Backup[], writerSince = 0): number[] {
  const lastFormer = newestFirst.find(({ expiresAt }) => expiresAt === undefined);
  const upgradedAt = Math.max(lastFormer?.takenAt ?? 0, writerSince);
  return newestFirst.map((backup) => expiryOf(backup, upgradedAt));
}

/** The snapshots without a schedule that have expired. The lifetime of all of them starts with the last one. */
export function expiredWithoutSchedule<T>(snapshots: readonly T[], lastAt: number, nowMs: number): T[] {
  return lastAt + LIFETIME_MS <= nowMs ? [...snapshots] : [];
}
