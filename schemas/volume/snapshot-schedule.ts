// The annotations with which a PersistentVolumeClaim asks for snapshots on a schedule. Pure.
import type { Findings } from '../findings.ts';
import { subdomainErrors } from '../names.ts';
import type { KubeObject } from '../object.ts';
import { parseSchedule } from '../workload/cron-grammar.ts';
import { neverFires } from '../workload/schedule.ts';

const SCHEDULE = 'troupe.dev/snapshot-schedule';
const KEEP = 'troupe.dev/snapshot-keep';
const CLASS = 'troupe.dev/snapshot-class';

const DEFAULT_KEEP = '7';
const MAX_KEEP = 1_000;
const MIN_INTERVAL_MS = 60_000;

export interface SnapshotSchedule {
  readonly schedule: string;
  readonly keep: number;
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
  return { schedule, keep: Number(keep), className };
}

export function checkSnapshotSchedule({ metadata }: KubeObject, findings: Findings): void {
  const { annotations = {} } = metadata;
  const rules = { [SCHEDULE]: scheduleErrors, [KEEP]: keepErrors, [CLASS]: subdomainErrors };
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
