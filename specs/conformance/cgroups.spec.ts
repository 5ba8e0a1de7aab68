// Conformance spec for the real and in-memory Cgroups adapters.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { CgroupLimits } from '../../actors/node/ports/computer.ts';
import { MemoryCgroups } from '../../actors/node/ports/memory-cgroups.ts';
import { CGROUP_ROOT, isCgroupV2, removeCgroup } from '../../drivers/runtime/cgroups/cgroups.ts';
import { containerMemory, containerTasks } from '../../drivers/runtime/cgroups/container-cgroup.ts';
import { podCgroups } from '../../drivers/runtime/cgroups/pod-cgroups.ts';
import { describeReal, selectSides } from '../support/sides.ts';

const GROUP = `/troupe-spec-${process.pid}`;
const unlimited: CgroupLimits = {
  cpuShares: 2,
  cpuQuotaMicros: undefined,
  memoryBytes: undefined,
  processes: undefined,
};

describe.each(
  selectSides([
    ['in memory', () => new MemoryCgroups()],
    ['on this machine', () => podCgroups()],
  ]),
)('cgroups %s', (_, open) => {
  const cgroups = open();

  afterAll(() => cgroups.remove(GROUP));

  test('keeps the latest limits until the cgroup or its parent is removed', async () => {
    const group = `${GROUP}/pod1`;
    expect(await cgroups.boundsOf(group)).toBeUndefined();
    await cgroups.bound(group, unlimited);
    expect(await cgroups.boundsOf(group)).toEqual(unlimited);
    // cgroup v2 stores a coarser weight, from which this number of shares is read back unchanged.
    const bounds = { cpuShares: 186, cpuQuotaMicros: 50_000, memoryBytes: 64 * 2 ** 20, processes: 100 };
    await cgroups.bound(group, bounds);
    expect(await cgroups.boundsOf(group)).toEqual(bounds);
    await cgroups.bound(group, unlimited);
    expect(await cgroups.boundsOf(group)).toEqual(unlimited);
    expect(await cgroups.processesOf(group)).toBe(0);
    await cgroups.remove(GROUP);
    expect(await cgroups.boundsOf(group)).toBeUndefined();
    expect(await cgroups.processesOf(group)).toBeUndefined();
    await cgroups.remove(group);
  });

  test('refuses to limit or remove the root cgroup', async () => {
    for (const group of ['/', '/..', 'a/../..']) {
      await expect(cgroups.bound(group, unlimited)).rejects.toThrow('root control group');
      await expect(cgroups.remove(group)).rejects.toThrow('root control group');
    }
  });
});

describeReal('the real side', () => {
  // A hybrid layout has a tree of version 2 too. Each of its groups is like the root that a container sees.
  test("moves the processes out of a container's cgroup before it creates that of a pod", async () => {
    const root = await mkdtemp(`${CGROUP_ROOT}${isCgroupV2() ? '' : '/unified'}/spec-container-`);
    const child = spawn('sleep', ['60']);
    try {
      await writeFile(`${root}/cgroup.procs`, String(child.pid));
      await podCgroups(root).bound('/troupe/pod1', unlimited);
      expect(await readFile(`${root}/cgroup.procs`, 'utf8')).toBe('');
      expect(await readFile(`${root}/init/cgroup.procs`, 'utf8')).toBe(`${child.pid}\n`);
      expect(await readFile(`${root}/cgroup.type`, 'utf8')).toBe('domain\n');
    } finally {
      child.kill();
      await once(child, 'exit');
      await removeCgroup(`/${path.basename(root)}`);
    }
  });

  test("reads a container's limits on cgroup v2", async () => {
    const root = await mkdtemp('/tmp/troupe-cgroup2-');
    const levelsWith = async (files: Record<string, string>) => {
      for (const [name, text] of Object.entries(files)) await writeFile(`${root}/${name}`, `${text}\n`);
      return [await containerMemory(root), await containerTasks(root)];
    };
    try {
      expect(await levelsWith({ 'cgroup.controllers': 'memory pids' })).toEqual([undefined, undefined]);
      expect(await levelsWith({ 'memory.max': 'max', 'pids.max': 'max' })).toEqual([undefined, undefined]);
      const use = {
        'memory.current': '700',
        'memory.stat': 'active_file 1\ninactive_file 200',
        'pids.current': '48',
      };
      expect(await levelsWith({ ...use, 'memory.max': '1100', 'pids.max': '2048' })).toEqual([
        { capacity: 1_100, available: 600 },
        { capacity: 2_048, available: 2_000 },
      ]);
    } finally {
      await rm(root, { recursive: true });
    }
  });

  /** Uses a fake cgroup v2 tree in a temporary directory, so that the spec also runs on cgroup v1. */
  test('writes cgroup v2 weights and limits, and enables the controllers in ancestors', async () => {
    const root = await mkdtemp('/tmp/troupe-cgroup2-');
    const put = async (file: string) => {
      await mkdir(path.dirname(path.join(root, file)), { recursive: true });
      await writeFile(path.join(root, file), '');
    };
    const text = (file: string) => readFile(path.join(root, file), 'utf8');
    try {
      await writeFile(path.join(root, 'cgroup.controllers'), 'cpuset cpu memory pids\n');
      for (const file of ['cgroup.subtree_control', 'troupe/cgroup.subtree_control']) await put(file);
      for (const name of ['cpu.weight', 'cpu.max', 'memory.max', 'pids.max'])
        await put(`troupe/pod1/${name}`);
      const cgroups = podCgroups(root);
      await cgroups.bound('/troupe/pod1', {
        ...unlimited,
        cpuShares: 1_024,
        cpuQuotaMicros: 50_000,
        memoryBytes: 1_024,
      });
      expect(await text('troupe/cgroup.subtree_control')).toMatch(/^\+pids/);
      expect(await text('troupe/pod1/cpu.weight')).toBe('39');
      expect(await text('troupe/pod1/cpu.max')).toBe('50000 100000');
      expect(await text('troupe/pod1/memory.max')).toBe('1024');
      expect(await text('troupe/pod1/pids.max')).toBe('max');
      await writeFile(path.join(root, 'cgroup.controllers'), 'cpu memory\n');
      await expect(cgroups.bound('/troupe/pod1', { ...unlimited, processes: 5 })).rejects.toMatchObject({
        code: 'SETUP',
        message: 'this machine has no pids cgroup controller',
      });
    } finally {
      await rm(root, { recursive: true, force: true });
    }
  });
});
