// In-memory Cgroups adapter: stores limits without enforcing them. The caller sets the process counts.
import type { CgroupBounds, Cgroups } from '../../ports/machine.ts';
import { groupPath } from './cgroup-path.ts';

export class MemoryCgroups implements Cgroups {
  private readonly groups = new Map<string, CgroupBounds>();
  /** Process counts by cgroup. The default is 0. */
  readonly processes = new Map<string, number>();

  async bound(group: string, bounds: CgroupBounds): Promise<void> {
    this.groups.set(groupPath(group), { ...bounds });
  }

  async boundsOf(group: string): Promise<CgroupBounds | undefined> {
    return this.groups.get(groupPath(group));
  }

  async processesOf(group: string): Promise<number | undefined> {
    const path = groupPath(group);
    return this.groups.has(path) ? (this.processes.get(path) ?? 0) : undefined;
  }

  async remove(group: string): Promise<void> {
    const path = groupPath(group);
    for (const name of this.groups.keys()) {
      if (name === path || name.startsWith(`${path}/`)) this.groups.delete(name);
    }
  }
}
