// Pauses a pod by freezing its cgroup, on cgroup v1 or v2. Its processes get no signal and keep their connections.
//
// The cgroup of each container is frozen too, because the agent thaws that of the pod when it starts and after a
// snapshot. The cgroup of the pod holds the containers that are created later.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { CGROUP_ROOT } from '../../drivers/runtime/cgroups/cgroups.ts';
import { freezerAt, IS_FROZEN } from '../../drivers/runtime/cgroups/freezer.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { processPolling } from '../../messaging/system/processes.ts';
import { stateDirectoryOf } from './machine-state.ts';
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
  const { cgroupRoot } = nodeResourceNames(stateDirectoryOf(labPaths(plan.directory).machine(machine)));
  return new CgroupFreezer(`${cgroupRoot}/pod${uid}`);
}

/** Thaws all pods of the machine with this directory. On cgroup v1, a killed process exits only once it is thawed. */
export function thawMachine(directory: string): void {
  new CgroupFreezer(nodeResourceNames(stateDirectoryOf(directory)).cgroupRoot).thaw();
}

/** The agent can remove a pod's cgroup at any time. A missing cgroup is neither thawed nor holds processes. */
export class CgroupFreezer {
  readonly #files: ReturnType<typeof freezerAt>;
  readonly #folder: string;

  constructor(group: string, root = CGROUP_ROOT) {
    this.#files = freezerAt(root);
    this.#folder = join(root, this.#files.tree, group);
  }

  /** True if the cgroup, or one below it, has not been frozen itself. */
  get isThawed(): boolean {
    return this.#groups().some((group) => this.#isThawed(group));
  }

  /** True if a container has a process, and none of them can run. */
  get holdsProcesses(): boolean {
    return !this.runsProcesses && this.#groups().some((group) => this.#read(`${group}/cgroup.procs`));
  }

  get runsProcesses(): boolean {
    return (
      this.#isThawed('.') &&
      this.#groups().some((group) => this.#isThawed(group) && this.#read(`${group}/cgroup.procs`))
    );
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

  /** Relative paths, each parent before its children. */
  #groups(parent = '.'): string[] {
    const entries =
      unlessMissing(() => readdirSync(join(this.#folder, parent), { withFileTypes: true })) ?? [];
    const children = entries.filter((entry) => entry.isDirectory());
    return [parent, ...children.flatMap(({ name }) => this.#groups(join(parent, name)))];
  }

  /** On cgroup v1, the control file also shows the state that a cgroup inherits. */
  #isThawed(group: string): boolean {
    return (this.#read(`${group}/freezer.self_freezing`) ?? this.#read(`${group}/cgroup.freeze`)) === '0';
  }

  #read(file: string): string | undefined {
    return unlessMissing(() => readFileSync(join(this.#folder, file), 'utf8').trim());
  }

  #write(value: string): void {
    for (const group of this.#groups())
      unlessMissing(() =>
        writeFileSync(join(this.#folder, group, this.#files.control), value, { flag: 'r+' }),
      );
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
