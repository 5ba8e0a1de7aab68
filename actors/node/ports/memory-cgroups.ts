// In-memory Cgroups adapter: stores limits without enforcing them. The caller sets the process counts. `bound` sets the
// limits of a cgroup, and `boundsOf` reads them.

import { normalizeCgroupPath } from './cgroup-path.ts';
import type { CgroupLimits, Cgroups } from './computer.ts';

export class MemoryCgroups implements Cgroups {
  private readonly groups = new Map<string, CgroupLimits>();
  /** Process counts by cgroup. The default is 0. */
  readonly processes = new Map<string, number>();

  async bound(group: string, bounds: CgroupLimits): Promise<void> {
    this.groups.set(normalizeCgroupPath(group), { ...bounds });
  }

  async boundsOf(group: string): Promise<CgroupLimits | undefined> {
    return this.groups.get(normalizeCgroupPath(group));
  }

  async processesOf(group: string): Promise<number | undefined> {
    const path = normalizeCgroupPath(group);
    return this.groups.has(path) ? (this.processes.get(path) ?? 0) : undefined;
  }

  async remove(group: string): Promise<void> {
    const path = normalizeCgroupPath(group);
    for (const name of this.groups.keys()) {
      if (name === path || name.startsWith(`${path}/`)) this.groups.delete(name);
    }
  }
}
