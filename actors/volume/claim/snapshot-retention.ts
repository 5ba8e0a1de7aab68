// Which scheduled snapshots a claim keeps, and whether their class lets them both rotate and outlive it. Pure.

import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { LOCAL_PATH } from '../../../schemas/volume/local-path.ts';
import { isDefaultSnapshotClass, type SnapshotClass } from '../../../schemas/volume/snapshot-class.ts';
import {
  ROTATE_SCHEDULED,
  type SnapshotRetention,
  snapshotScheduleOf,
} from '../../../schemas/volume/snapshot-schedule.ts';
import type { StorageTable } from '../table.ts';

const DAY_MS = 86_400_000;

/** Numbers the periods in UTC. A week begins on Monday, and day 0 was a Thursday. */
const PERIODS = {
  daily: (ms: number) => Math.floor(ms / DAY_MS),
  weekly: (ms: number) => Math.floor((ms / DAY_MS + 3) / 7),
  monthly: (ms: number) => new Date(ms).getUTCFullYear() * 12 + new Date(ms).getUTCMonth(),
};

/** As `restic forget`: each rule keeps the newest snapshot of each of the latest periods that have one. */
export function expiredOf<T>(
  newestFirst: readonly T[],
  timeOf: (snapshot: T) => number,
  retention: SnapshotRetention,
): T[] {
  const kept = new Set(newestFirst.slice(0, retention.keep));
  for (const rule of ['daily', 'weekly', 'monthly'] as const) {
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
