// The Cgroups port for a runtime with the systemd cgroup driver, which accepts only a slice as a pod's cgroup parent.
// Limits are set as unit properties: systemd overwrites the files of its cgroups whenever it reloads. `bound` sets the
// limits, and `boundsOf` reads them.
import path from 'node:path';
import { normalizeCgroupPath } from '../../../actors/node/ports/cgroup-path.ts';
import type { CgroupLimits, Cgroups } from '../../../actors/node/ports/computer.ts';
import type { Runtime } from '../../../actors/node/ports/runtime.ts';
import type { SandboxConfig } from '../../../actors/node/ports/runtime-types.ts';
import { type ProgramResult, runProgram } from '../../../messaging/system/programs.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { cgroupFolders } from './cgroups.ts';
import { whileFrozen } from './freezer.ts';
import { cpuWeightOf, PERIOD_MICROS, podCgroups } from './pod-cgroups.ts';

const MANAGER = ['org.freedesktop.systemd1', '/org/freedesktop/systemd1', 'org.freedesktop.systemd1.Manager'];
/** systemd's "infinity". */
const UNLIMITED = 2n ** 64n - 1n;

/** `/troupe/pod1-2` becomes `/troupe.slice/troupe-pod1_2.slice`: a dash in a slice name means nesting. */
export function slicePath(group: string): string {
  const names = normalizeCgroupPath(group)
    .split('/')
    .filter(Boolean)
    .map((name) => name.replace(/\W/g, '_'));
  return names.map((_, depth) => `/${names.slice(0, depth + 1).join('-')}.slice`).join('');
}

/** The cgroup in which containerd runs a container of the pod whose cgroup is `group`. */
export function scopePath(group: string, containerId: string): string {
  return `${slicePath(group)}/cri-containerd-${containerId}.scope`;
}

/** The same runtime, with sandboxes and containers created in the slice of their pod. */
export function inSlices(runtime: Runtime): Runtime {
  const sliced = (sandbox: SandboxConfig): SandboxConfig => ({
    ...sandbox,
    cgroupParent: sandbox.cgroupParent && slicePath(sandbox.cgroupParent),
  });
  return {
    ...runtime,
    runPodSandbox: (sandbox) => runtime.runPodSandbox(sliced(sandbox)),
    createContainer: (id, config, sandbox) => runtime.createContainer(id, config, sliced(sandbox)),
  };
}

export function systemdCgroups(): Cgroups {
  const files = podCgroups();
  return {
    bound: (group, bounds) => startSlice(path.basename(slicePath(group)), bounds),
    boundsOf: (group) => files.boundsOf(slicePath(group)),
    processesOf: (group) => files.processesOf(slicePath(group)),
    whileFrozen: (groups, maxMs, work) => whileFrozen(groups.map(slicePath), maxMs, work),
    async remove(group) {
      const slice = slicePath(group);
      // Stopping a slice would kill what still runs in it.
      if ((await cgroupFolders(slice)).length === 0 || (await files.processesOf(slice))) return;
      const unit = path.basename(slice);
      check(`stop ${unit}`, await runProgram('systemctl', ['stop', unit]));
      // On cgroup v1, the runtime also creates the group in hierarchies that systemd does not manage.
      await files.remove(slice);
    },
  };
}

/** A transient unit leaves no file behind when it stops. systemctl cannot create one, hence busctl. */
async function startSlice(unit: string, bounds: CgroupLimits): Promise<void> {
  const call = (...args: string[]) => runProgram('busctl', ['call', ...MANAGER, ...args]);
  const properties = propertiesOf(bounds);
  const created = await call('StartTransientUnit', 'ssa(sv)a(sa(sv))', unit, 'replace', ...properties, '0');
  if (created.exitCode !== 0) {
    check(
      `set the limits of ${unit}`,
      await call('SetUnitProperties', 'sba(sv)', unit, 'true', ...properties),
    );
  }
  // Waits for the start job.
  check(`start ${unit}`, await runProgram('systemctl', ['start', unit]));
}

/** An `a(sv)` array in busctl's notation. */
function propertiesOf({ cpuShares, cpuQuotaMicros, memoryBytes, processes }: CgroupLimits): string[] {
  // systemd stores the quota in whole percents, and would round it down on a reload.
  const percent = cpuQuotaMicros && Math.ceil((cpuQuotaMicros * 100) / PERIOD_MICROS);
  const entries = Object.entries({
    CPUWeight: cpuWeightOf(cpuShares),
    CPUQuotaPerSecUSec: percent && percent * 10_000,
    MemoryMax: memoryBytes,
    TasksMax: processes,
  });
  return [
    String(entries.length),
    ...entries.flatMap(([name, value]) => [name, 't', String(value ?? UNLIMITED)]),
  ];
}

function check(action: string, { exitCode, stderr }: ProgramResult): void {
  if (exitCode !== 0) throw new TroupeError('SETUP', `systemd cannot ${action}: ${stderr.trim()}`);
}
