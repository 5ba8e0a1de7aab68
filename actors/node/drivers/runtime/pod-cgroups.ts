// The real Cgroups adapter: creates a pod's cgroup and writes its limits, on cgroup v1 (one hierarchy per controller)
// or v2 (unified). It uses the kernel's file names and units, and moves no processes.
import { mkdir, readFile, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { CgroupBounds, Cgroups } from '../../ports/machine.ts';
import { groupPath } from './cgroup-path.ts';
import { CGROUP_ROOT, removeCgroup } from './cgroups.ts';

export const PERIOD_MICROS = 100_000;
const CONTROLLERS = ['cpu', 'memory', 'pids'] as const;
type Controller = (typeof CONTROLLERS)[number];
/** cgroup v1 reports "no limit" as a huge page-aligned number, above this value. */
const UNBOUNDED_BYTES = 2 ** 62;

/** `root` is the cgroup mount point. Only specs override it. */
export function podCgroups(root = CGROUP_ROOT): Cgroups {
  return {
    async bound(group, bounds) {
      const inside = groupPath(group);
      const isUnified = await isThere(path.join(root, 'cgroup.controllers'));
      await (isUnified ? boundUnified(root, inside, bounds) : boundTrees(root, inside, bounds));
    },
    async boundsOf(group) {
      const inside = groupPath(group);
      const isUnified = await isThere(path.join(root, 'cgroup.controllers'));
      return isUnified ? unifiedBounds(path.join(root, inside)) : treeBounds(root, inside);
    },
    async processesOf(group) {
      const inside = groupPath(group);
      const isUnified = await isThere(path.join(root, 'cgroup.controllers'));
      const folder = isUnified ? path.join(root, inside) : path.join(root, 'pids', inside);
      return numberOf(await get(path.join(folder, 'pids.current')));
    },
    remove: (group) => removeCgroup(group),
  };
}

async function boundTrees(root: string, inside: string, bounds: CgroupBounds): Promise<void> {
  const { cpuShares, cpuQuotaMicros = -1, memoryBytes = -1, processes } = bounds;
  const files: Readonly<Record<Controller, readonly (readonly [string, string | number])[]>> = {
    cpu: [
      ['cpu.shares', cpuShares],
      ['cpu.cfs_period_us', PERIOD_MICROS],
      ['cpu.cfs_quota_us', cpuQuotaMicros],
    ],
    memory: [['memory.limit_in_bytes', memoryBytes]],
    pids: [['pids.max', processes ?? 'max']],
  };
  for (const controller of CONTROLLERS) {
    if (!(await isThere(path.join(root, controller)))) {
      checkUnneeded(controller, bounds);
      continue;
    }
    const folder = path.join(root, controller, inside);
    await mkdir(folder, { recursive: true });
    for (const [name, value] of files[controller]) await put(path.join(folder, name), value);
  }
}

async function boundUnified(root: string, inside: string, bounds: CgroupBounds): Promise<void> {
  const { cpuShares, cpuQuotaMicros, memoryBytes, processes } = bounds;
  const there = (await readFile(path.join(root, 'cgroup.controllers'), 'utf8')).trim().split(' ');
  const usable = CONTROLLERS.filter((controller) => there.includes(controller));
  for (const controller of CONTROLLERS) if (!usable.includes(controller)) checkUnneeded(controller, bounds);
  const folder = path.join(root, inside);
  await mkdir(folder, { recursive: true });
  // A controller is available in a cgroup only if every ancestor enables it for its subtree.
  const names = inside.split('/').slice(1, -1);
  for (let depth = 0; depth <= names.length; depth += 1) {
    const above = path.join(root, ...names.slice(0, depth), 'cgroup.subtree_control');
    for (const controller of usable) await put(above, `+${controller}`);
  }
  if (usable.includes('cpu')) {
    await put(path.join(folder, 'cpu.weight'), weightOf(cpuShares));
    await put(path.join(folder, 'cpu.max'), `${cpuQuotaMicros ?? 'max'} ${PERIOD_MICROS}`);
  }
  if (usable.includes('memory')) await put(path.join(folder, 'memory.max'), memoryBytes ?? 'max');
  if (usable.includes('pids')) await put(path.join(folder, 'pids.max'), processes ?? 'max');
}

async function treeBounds(root: string, inside: string): Promise<CgroupBounds | undefined> {
  const read = (controller: Controller, name: string) => get(path.join(root, controller, inside, name));
  const shares = await read('cpu', 'cpu.shares');
  if (shares === undefined) return undefined;
  const quota = Number(await read('cpu', 'cpu.cfs_quota_us'));
  const bytes = Number(await read('memory', 'memory.limit_in_bytes'));
  return {
    cpuShares: Number(shares),
    cpuQuotaMicros: quota > 0 ? quota : undefined,
    memoryBytes: bytes < UNBOUNDED_BYTES ? bytes : undefined,
    processes: numberOf(await read('pids', 'pids.max')),
  };
}

async function unifiedBounds(folder: string): Promise<CgroupBounds | undefined> {
  const weight = await get(path.join(folder, 'cpu.weight'));
  if (weight === undefined) return undefined;
  const [quota] = ((await get(path.join(folder, 'cpu.max'))) ?? 'max').split(' ');
  return {
    cpuShares: sharesOf(Number(weight)),
    cpuQuotaMicros: numberOf(quota),
    memoryBytes: numberOf(await get(path.join(folder, 'memory.max'))),
    processes: numberOf(await get(path.join(folder, 'pids.max'))),
  };
}

/** Maps CPU shares (2 to 262,144) to weights (1 to 10,000), with the formula that runtimes use. */
export function weightOf(shares: number): number {
  return 1 + Math.floor(((shares - 2) * 9_999) / 262_142);
}

function sharesOf(weight: number): number {
  return 2 + Math.ceil(((weight - 1) * 262_142) / 9_999);
}

function checkUnneeded(controller: Controller, bounds: CgroupBounds): void {
  const asked = { cpu: bounds.cpuQuotaMicros, memory: bounds.memoryBytes, pids: bounds.processes };
  if (asked[controller] === undefined) return;
  throw new TroupeError('SETUP', `this machine has no ${controller} cgroup controller`);
}

async function put(file: string, value: string | number): Promise<void> {
  await writeFile(file, String(value), { flag: 'r+' });
}

async function get(file: string): Promise<string | undefined> {
  return readFile(file, 'utf8').then(
    (text) => text.trim(),
    () => undefined,
  );
}

function numberOf(text: string | undefined): number | undefined {
  return text === undefined || text === 'max' ? undefined : Number(text);
}

function isThere(file: string): Promise<boolean> {
  return stat(file).then(
    () => true,
    () => false,
  );
}
