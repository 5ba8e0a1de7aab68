// Lists the processes of a container, as the machine's /proc shows them.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { CGROUP_ROOT } from '../cgroups/cgroups.ts';

export interface ProcessIdentity {
  readonly pid: number;
  /** Distinguishes the process from a later one with the same PID. */
  readonly startedAt: string;
}

/** Returns the PIDs in the cgroup of `initPid`. They are the same in every hierarchy, so one is read. */
export function containerPids(initPid: number): number[] {
  for (const line of readOrEmpty(`/proc/${initPid}/cgroup`).split('\n')) {
    const [, controllers, group] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? [];
    if (group === undefined || group === '/') continue;
    if (controllers !== '' && controllers !== 'pids' && controllers !== 'memory') continue;
    const file = path.join(CGROUP_ROOT, controllers ?? '', group, 'cgroup.procs');
    // A process in another PID namespace is listed as 0.
    const pids = readOrEmpty(file).split('\n').map(Number).filter(Boolean);
    if (pids.length > 0) return pids;
  }
  return [];
}

export function readOrEmpty(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}
