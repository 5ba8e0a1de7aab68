// The rule by which a schedule deletes backups. Nothing can tell a copy of a machine from its reboot, so the rule
// limits what any machine can delete: only a backup that has its name, is past the expiry that was written with it, and
// is not among the newest of that name. Pure.
import { expiriesOf, writerOf } from '../migrations/backups/expiry.ts';

/** What a schedule writes with each backup. */
export interface BackupExpiry {
  /** The name of the machine. */
  readonly writer: string;
  /** Epoch milliseconds. */
  readonly expiresAt: number;
}

export interface ScheduledBackup extends Partial<BackupExpiry> {
  /** Epoch milliseconds. */
  readonly takenAt: number;
  /** When its writer took the first backup that it has uploaded, in epoch milliseconds. */
  readonly writerSince?: number;
  /** True if it lacks streams or consumers that it normally holds. */
  readonly isIncomplete?: boolean;
}

export const isWrittenBy = (name: string, backup: Partial<BackupExpiry>): boolean =>
  writerOf(backup, name) === name;

/**
 * The backups that the machine `writer` deletes after it has made `added`. `others` is newest first. The newest
 * complete backup stays even beyond the retention.
 */
export function deletableBackups<T extends ScheduledBackup>(
  added: T,
  others: readonly T[],
  { writer, retention }: { readonly writer: string; readonly retention: number },
): T[] {
  const own = [added, ...others.filter((one) => isWrittenBy(writer, one))];
  const complete = own.find(({ isIncomplete }) => !isIncomplete);
  const expiries = expiriesOf(own, added.writerSince);
  return own.filter((one, at) => at >= retention && one !== complete && expiries[at]! <= added.takenAt);
}
