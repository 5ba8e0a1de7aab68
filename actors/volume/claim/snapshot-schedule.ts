// Takes a claim's snapshots on its schedule, and deletes the old ones. The claim stores nothing for this: what is due
// follows from the VolumeSnapshots that have its label. They have no owner, so they outlive the claim.
import { asTroupeError } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { SNAPSHOT_API, type VolumeSnapshot } from '../../../schemas/volume/snapshot.ts';
import { type SnapshotSchedule, snapshotScheduleOf } from '../../../schemas/volume/snapshot-schedule.ts';
import { nextTime } from '../../../schemas/workload/schedule.ts';
import type { PerformEffect } from '../../machines/index.ts';
import type { ObserveScope } from '../../resources/index.ts';
import { catchUp } from '../catch-up.ts';
import { isBeingDeleted } from '../finalizers.ts';
import { type CachedClaim, type StorageTable, storageTableOf } from '../table.ts';

/** The label of a scheduled snapshot. Its value is the claim's UID. */
const SCHEDULED_FOR = 'troupe.dev/scheduled-for';
const RETRY_MS = 30_000;
const MAX_WAIT_MS = 3_600_000;
/** Leaves room for the time in a name of 253 characters. */
const MAX_PREFIX_LENGTH = 230;

export const createdAt = ({ metadata }: KubeObject): number => Date.parse(metadata.creationTimestamp ?? '');

/** Undefined unless the claim has a schedule and a volume. */
export function activeSchedule(claim: CachedClaim | undefined): SnapshotSchedule | undefined {
  return claim?.state === 'bound' || claim?.state === 'expanding'
    ? snapshotScheduleOf(claim.object)
    : undefined;
}

/** The snapshots that name the claim as their source and are not being deleted, newest first. */
export function snapshotsOf({ key }: CachedClaim, { snapshots }: StorageTable): VolumeSnapshot[] {
  return [...snapshots.snapshotsOfClaim(key)]
    .map((one) => snapshots.snapshot(one)!.object)
    .filter((snapshot) => !isBeingDeleted(snapshot))
    .sort((left, right) => createdAt(right) - createdAt(left));
}

/** The first scheduled time after the snapshot was requested, or without one, after the claim was created. */
export function dueAfter(
  last: VolumeSnapshot | undefined,
  claim: VolumeClaim,
  schedule: SnapshotSchedule,
): number {
  return nextTime(schedule, createdAt(last ?? claim), createdAt(claim)) ?? Number.POSITIVE_INFINITY;
}

/** A ready snapshot expires only when `keep` newer ones are ready, so failures never delete a good one. */
function planFor(key: string, table: StorageTable) {
  const claim = table.claim(key);
  const schedule = activeSchedule(claim);
  if (!claim || !schedule) return undefined;
  const { uid } = claim.object.metadata;
  const own = snapshotsOf(claim, table).filter(({ metadata }) => metadata.labels?.[SCHEDULED_FOR] === uid);
  const [newest, ...older] = own;
  const isRunning = newest && !newest.status?.readyToUse && !newest.status?.error;
  return {
    className: schedule.className,
    dueAt: isRunning ? Number.POSITIVE_INFINITY : dueAfter(newest, claim.object, schedule),
    expired: [
      ...own.filter(({ status }) => status?.readyToUse).slice(schedule.keep),
      ...older.filter(({ status }) => !status?.readyToUse && status?.error),
    ],
  };
}

export function observeSchedule({ self, view, nowMs, requeueIn }: ObserveScope) {
  const plan = planFor(keyOf(self), storageTableOf(view));
  if (!plan) return undefined;
  const waitMs = plan.dueAt - nowMs;
  const hasWork = waitMs <= 0 || plan.expired.length > 0;
  requeueIn(hasWork ? RETRY_MS : Math.min(waitMs, MAX_WAIT_MS));
  return hasWork ? { type: 'claim.snapshotsDue' } : undefined;
}

export const syncSnapshots: PerformEffect<VolumeClaim> = async (_params, scope) => {
  // The plan must include the snapshot that the previous run created.
  await catchUp(scope);
  const { self, world, view } = scope;
  const plan = planFor(keyOf(self), storageTableOf(view));
  if (!plan) return undefined;
  const send = (verb: 'create' | 'delete', name: string, body: object) =>
    scope
      .ask({ plural: 'volumesnapshots', namespace: self.namespace, name }, { type: `object.${verb}`, body })
      .catch((error: unknown) => {
        if (verb === 'delete' && hasCode(error, 'NOT_FOUND', 'CONFLICT')) return;
        const message = `Failed to ${verb} snapshot ${name}: ${asTroupeError(error).message}`;
        scope.recordEvent({ type: 'Warning', reason: 'SnapshotScheduleFailed', message });
      });
  for (const { metadata } of plan.expired)
    await send('delete', metadata.name, { preconditions: { uid: metadata.uid } });
  if (plan.dueAt > world.clock.now()) return undefined;
  const snapshot = buildSnapshot(scope.object, plan.className, world.clock.now());
  await send('create', snapshot.metadata.name, snapshot);
  return undefined;
};

function buildSnapshot(
  { metadata }: VolumeClaim,
  className: string | undefined,
  nowMs: number,
): VolumeSnapshot {
  const { namespace, name, uid = '' } = metadata;
  const prefix = name.slice(0, MAX_PREFIX_LENGTH).replace(/\.$/, '');
  const time = timestamp(nowMs).replaceAll(/[-:Z]/g, '').replace('T', '-');
  return {
    apiVersion: SNAPSHOT_API,
    kind: 'VolumeSnapshot',
    metadata: { namespace, name: `${prefix}-${time}`, labels: { [SCHEDULED_FOR]: uid } },
    spec: {
      source: { persistentVolumeClaimName: name },
      ...(className && { volumeSnapshotClassName: className }),
    },
  };
}
