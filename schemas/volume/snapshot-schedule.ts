// The annotations with which a PersistentVolumeClaim asks for snapshots on a schedule. Pure.
import type { Findings } from '../findings.ts';
import { subdomainErrors } from '../names.ts';
import type { KubeObject } from '../object.ts';
import { parseSchedule } from '../workload/cron-grammar.ts';
import { neverFires } from '../workload/schedule.ts';

const SCHEDULE = 'troupe.dev/snapshot-schedule';
const KEEP = 'troupe.dev/snapshot-keep';
const PERIOD_KEYS = ['daily', 'weekly', 'monthly'].map((period) => `${KEEP}-${period}`);
const CLASS = 'troupe.dev/snapshot-class';
/** If this annotation of a class is `true`, a schedule deletes its expired snapshots despite the policy `Retain`. */
export const ROTATE_SCHEDULED = 'troupe.dev/rotate-scheduled';

const DEFAULT_KEEP = '7';
const MAX_KEEP = 1_000;
const MIN_INTERVAL_MS = 60_000;

/** How many of the newest snapshots are kept, and for how many days, weeks and months the last one is. */
export type SnapshotRetention = Readonly<Record<'keep' | 'daily' | 'weekly' | 'monthly', number>>;

export interface SnapshotSchedule extends SnapshotRetention {
  readonly schedule: string;
  /** Undefined for the default class. */
  readonly className: string | undefined;
}

/** Undefined without a schedule, and for invalid annotations, which an earlier release may have stored. */
export function snapshotScheduleOf({ metadata }: KubeObject): SnapshotSchedule | undefined {
  const {
    [SCHEDULE]: schedule,
    [KEEP]: keep = DEFAULT_KEEP,
    [CLASS]: className,
  } = metadata.annotations ?? {};
  if (schedule === undefined || scheduleErrors(schedule).length + keepErrors(keep).length > 0)
    return undefined;
  // An invalid count, which 0.7 accepts, must neither end the schedule nor delete what it was meant to keep.
  const [daily = 0, weekly = 0, monthly = 0] = PERIOD_KEYS.map((key) => {
    const count = metadata.annotations?.[key] ?? '0';
    return periodErrors(count).length > 0 ? MAX_KEEP : Number(count);
  });
  return { schedule, keep: Number(keep), daily, weekly, monthly, className };
}

/** The annotations that say when snapshots are taken and how many are kept. */
export function rotationAnnotationsOf({
  metadata: { annotations = {} },
}: KubeObject): Record<string, string> {
  const keys = [SCHEDULE, KEEP, ...PERIOD_KEYS].filter((key) => annotations[key] !== undefined);
  return Object.fromEntries(keys.map((key) => [key, annotations[key]!]));
}

export function checkSnapshotSchedule({ metadata }: KubeObject, findings: Findings): void {
  const { annotations = {} } = metadata;
  const rules = {
    [SCHEDULE]: scheduleErrors,
    [KEEP]: keepErrors,
    [CLASS]: subdomainErrors,
    ...Object.fromEntries(PERIOD_KEYS.map((key) => [key, periodErrors])),
  };
  for (const [key, errorsOf] of Object.entries(rules)) {
    const value = annotations[key];
    if (value === undefined) continue;
    const path = `metadata.annotations[${key}]`;
    findings.invalidEach(path, value, errorsOf(value));
    if (annotations[SCHEDULE] === undefined) findings.warn(`${path}: has no effect without ${SCHEDULE}`);
  }
}

function scheduleErrors(schedule: string): string[] {
  if (schedule.includes('TZ=')) return ['cannot have a time zone: the schedule is in UTC'];
  const parsed = parseSchedule(schedule);
  if ('error' in parsed) return [parsed.error];
  if ('everyMs' in parsed) return parsed.everyMs < MIN_INTERVAL_MS ? ['must be at least one minute'] : [];
  return neverFires(schedule) ? ['matches no date'] : [];
}

function keepErrors(keep: string): string[] {
  return /^[1-9]\d*$/.test(keep) && Number(keep) <= MAX_KEEP ? [] : [`must be between 1 and ${MAX_KEEP}`];
}

function periodErrors(count: string): string[] {
  return count === '0' || keepErrors(count).length === 0 ? [] : [`must be between 0 and ${MAX_KEEP}`];
}
