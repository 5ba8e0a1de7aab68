// Which scheduled snapshots a claim keeps, and whether their class lets them both rotate and outlive it. Pure.

import { expiredWithoutSchedule } from '../../../migrations/backups/expiry.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { LOCAL_PATH } from '../../../schemas/volume/local-path.ts';
import { isDefaultSnapshotClass, type SnapshotClass } from '../../../schemas/volume/snapshot-class.ts';
import {
  ROTATE_SCHEDULED,
  rotationAnnotationsOf,
  type SnapshotRetention,
  snapshotScheduleOf,
} from '../../../schemas/volume/snapshot-schedule.ts';
import { nthLastTime } from '../../../schemas/workload/schedule.ts';
import type { StorageTable } from '../table.ts';

const DAY_MS = 86_400_000;

/** Numbers the periods in UTC. A week begins on Monday, and day 0 was a Thursday. */
const PERIODS = {
  daily: (ms: number) => Math.floor(ms / DAY_MS),
  weekly: (ms: number) => Math.floor((ms / DAY_MS + 3) / 7),
  monthly: (ms: number) => new Date(ms).getUTCFullYear() * 12 + new Date(ms).getUTCMonth(),
};

const PERIOD_RULES = ['daily', 'weekly', 'monthly'] as const;

export const createdAt = ({ metadata }: KubeObject): number => Date.parse(metadata.creationTimestamp ?? '');

/** As `restic forget`: each rule keeps the newest snapshot of each of the latest periods that have one. */
export function expiredOf<T>(
  newestFirst: readonly T[],
  timeOf: (snapshot: T) => number,
  retention: SnapshotRetention,
): T[] {
  const kept = new Set(newestFirst.slice(0, retention.keep));
  for (const rule of PERIOD_RULES) {
    const periods = new Set<number>();
    for (const snapshot of newestFirst) {
      if (periods.size === retention[rule]) break;
      const period = PERIODS[rule](timeOf(snapshot));
      if (!periods.has(period)) kept.add(snapshot);
      periods.add(period);
    }
  }
  return newestFirst.filter((snapshot) => !kept.has(snapshot));
}

/**
 * The snapshots that the claim's retention does not keep, and that are past their expiry. The expiry follows from the
 * schedule that a snapshot has recorded, so another schedule, as on a clone, cannot delete it sooner.
 */
export function deletableSnapshots<T extends KubeObject>(
  newestFirst: readonly T[],
  claim: KubeObject,
  nowMs: number,
): T[] {
  const retention = snapshotScheduleOf(claim);
  const surplus = new Set(retention ? expiredOf(newestFirst, createdAt, retention) : []);
  const bySchedule = groupBy(newestFirst, (snapshot) => JSON.stringify(rotationAnnotationsOf(snapshot)));
  return [...bySchedule.values()]
    .filter((group) => group.some((snapshot) => surplus.has(snapshot)))
    .flatMap((group) => pastExpiry(group, claim, nowMs))
    .filter((snapshot) => surplus.has(snapshot));
}

/**
 * All snapshots must have recorded the same schedule. One expires once that has been due `keep` more times. The last
 * one of a day, week or month also stays for the periods of that rule.
 */
function pastExpiry<T extends KubeObject>(newestFirst: readonly T[], claim: KubeObject, nowMs: number): T[] {
  const recorded = snapshotScheduleOf(newestFirst[0]!);
  if (!recorded) return expiredWithoutSchedule(newestFirst, createdAt(newestFirst[0]!), nowMs);
  const keptFrom = nthLastTime(recorded, recorded.keep, nowMs, createdAt(claim)) ?? 0;
  return newestFirst.filter((snapshot, at) => {
    const next = newestFirst[at - 1];
    const isKeptBy = (rule: keyof typeof PERIODS) => {
      const period = PERIODS[rule](createdAt(snapshot));
      const isLast = !next || PERIODS[rule](createdAt(next)) !== period;
      return isLast && PERIODS[rule](nowMs) < period + recorded[rule];
    };
    return createdAt(snapshot) < keptFrom && !PERIOD_RULES.some(isKeptBy);
  });
}

export function rotatesRetained(snapshotClass: SnapshotClass | undefined): boolean {
  return snapshotClass?.metadata.annotations?.[ROTATE_SCHEDULED] === 'true';
}

/** Undefined if the claim's scheduled snapshots rotate and outlive its namespace, or their class is unknown. */
export function scheduleWarning(
  claim: VolumeClaim,
  table: StorageTable,
): { reason: string; message: string } | undefined {
  const found = scheduledClassOf(claim, table);
  if (!found) return undefined;
  const remedy = `give VolumeSnapshotClass ${found.metadata.name} the annotation ${ROTATE_SCHEDULED}=true`;
  if (found.deletionPolicy === 'Delete') {
    const message = `deleting the namespace would erase the snapshots: ${remedy} and the deletionPolicy Retain`;
    return { reason: 'SnapshotsNotProtected', message };
  }
  if (rotatesRetained(found)) return undefined;
  return {
    reason: 'SnapshotsNotRotated',
    message: `the data of expired snapshots is never deleted: ${remedy}`,
  };
}

function scheduledClassOf(claim: VolumeClaim, table: StorageTable): SnapshotClass | undefined {
  const schedule = snapshotScheduleOf(claim);
  if (!schedule) return undefined;
  if (schedule.className) return table.snapshots.snapshotClass(schedule.className);
  const { volumeName = '', storageClassName = '' } = claim.spec ?? {};
  const driver =
    table.volume(volumeName)?.object.spec?.csi?.driver ??
    table.storageClass(storageClassName)?.provisioner ??
    LOCAL_PATH;
  return [...table.snapshots.allClasses()].find(
    (one) => one.driver === driver && isDefaultSnapshotClass(one),
  );
}
