// Pauses a pod by freezing its cgroup, on cgroup v1 or v2. Its processes get no signal and keep their connections.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CGROUP_ROOT } from '../../actors/node/drivers/runtime/cgroups/cgroups.ts';
import { freezerAt, IS_FROZEN } from '../../actors/node/drivers/runtime/cgroups/freezer.ts';
import { processPolling } from '../../actors/node/drivers/runtime/processes.ts';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { namesIn } from '../../daemon/state/state-files.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { type LabPlan, labPaths } from './plan.ts';

const FREEZE_WITHIN_MS = 2_000;

export interface PodPause {
  readonly type: 'pod-pause';
  readonly machine: string;
  /** `namespace/name` */
  readonly pod: string;
  readonly uid: string;
}

export function freezerOf(plan: LabPlan, { machine, uid }: PodPause): CgroupFreezer {
  const { cgroupRoot } = nodeResourceNames(labPaths(plan.directory).machine(machine));
  return new CgroupFreezer(`${cgroupRoot}/pod${uid}`);
}

/** The agent can remove a pod's cgroup at any time. A missing cgroup is neither thawed nor holds processes. */
export class CgroupFreezer {
  readonly #files: ReturnType<typeof freezerAt>;
  readonly #folder: string;

  constructor(group: string, root = CGROUP_ROOT) {
    this.#files = freezerAt(root);
    this.#folder = join(root, this.#files.tree, group);
  }

  get isThawed(): boolean {
    return this.#read(this.#files.control) === this.#files.off;
  }

  /** True if the cgroup is frozen and one of its containers has a process. */
  get holdsProcesses(): boolean {
    return !this.isThawed && namesIn(this.#folder).some((child) => this.#read(`${child}/cgroup.procs`));
  }

  /** The wait is limited, because a thread that waits for a stalled disk freezes only when its system call returns. */
  async freeze(clock: Clock): Promise<void> {
    if (!this.isThawed) return;
    await poll(processPolling(clock, FREEZE_WITHIN_MS), undefined, () => {
      this.#write(this.#files.on);
      return IS_FROZEN.test(this.#read(this.#files.state) ?? '');
    });
  }

  thaw(): void {
    this.#write(this.#files.off);
  }

  #read(file: string): string | undefined {
    return unlessMissing(() => readFileSync(join(this.#folder, file), 'utf8').trim());
  }

  #write(value: string): void {
    unlessMissing(() => writeFileSync(join(this.#folder, this.#files.control), value, { flag: 'r+' }));
  }
}

function unlessMissing<T>(access: () => T): T | undefined {
  try {
    return access();
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'ENODEV'].includes((error as NodeJS.ErrnoException).code ?? ''))
      return undefined;
    throw error;
  }
}
