// The real PodMeter. It reads cgroups and /proc itself, because containerd would wake every shim, and has no counters
// of disks or throttling. The reads are synchronous: the files are in memory, and the thread pool costs several times
// the CPU time and is shared with the starts of pods. Other work runs after each container.
import { closeSync, openSync, readSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { PodMeter, PodReading } from '../../actors/node/ports/metrics.ts';
import type { CgroupCounters } from '../../schemas/usage.ts';
import { CGROUP_ROOT, isCgroupV2 } from '../runtime/cgroups/cgroups.ts';
import { parseDevices, parseInterfaces, v1Counters, v2Counters } from './counter-files.ts';

/** The rest of a longer file is ignored. */
const MAX_FILE_BYTES = 65_536;

export interface MeterOptions {
  /** Returns the cgroup of a container in the pod's cgroup. Default: that of the cgroupfs driver. */
  readonly cgroupOf?: (pod: string, containerId: string) => string;
  /** The mount points. Only specs override them. */
  readonly root?: string;
  readonly proc?: string;
}

export function realMeter(options: MeterOptions = {}): PodMeter {
  const { cgroupOf = (pod, id) => `${pod}/${id}`, root = CGROUP_ROOT, proc = '/proc' } = options;
  return async (pods) => {
    const buffer = Buffer.allocUnsafe(MAX_FILE_BYTES);
    const read = (path: string) => readText(path, buffer);
    const isV2 = isCgroupV2(root);
    const devices = parseDevices(read(`${proc}/partitions`));
    const countersOf = (group: string) =>
      isV2
        ? v2Counters((_, name) => read(`${root}${group}/${name}`), devices)
        : v1Counters((controller, name) => read(`${root}/${controller}${group}/${name}`), devices);
    const readings: PodReading[] = [];
    for (const { cgroup, containerIds, networkPid } of pods) {
      const containers = new Map<string, CgroupCounters>();
      for (const id of containerIds) {
        const counters = countersOf(cgroupOf(cgroup, id));
        if (counters) containers.set(id, counters);
        await nextTurn();
      }
      const interfaces = networkPid ? parseInterfaces(read(`${proc}/${networkPid}/net/dev`)) : undefined;
      readings.push({ containers, interfaces });
    }
    return readings;
  };
}

/** Returns '' for a file whose cgroup or process is gone. Other errors are thrown, since a 0 would reset a counter. */
function readText(path: string, buffer: Buffer): string {
  let file: number | undefined;
  try {
    file = openSync(path, 'r');
    let length = 0;
    for (let count = 1; count > 0 && length < buffer.length; length += count)
      count = readSync(file, buffer, length, buffer.length - length, null);
    return buffer.toString('utf8', 0, length);
  } catch (error) {
    if (['ENOENT', 'ENODEV', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return '';
    throw error;
  } finally {
    if (file !== undefined) closeSync(file);
  }
}
