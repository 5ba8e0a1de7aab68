// An OCI runtime starts no container that has a setting of a missing cgroup controller.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { hasV2MemoryController } from '../../../../drivers/runtime/cgroups/cgroups.ts';
import { containerToWire } from '../../../../drivers/runtime/cri/cri-shapes.ts';

test.each([
  ['cgroup v1', undefined, {}],
  ['cgroup v2', 'cpuset cpu io memory pids\n', { 'memory.oom.group': '1' }],
  ['cgroup v2 without the memory controller', 'cpuset cpu io pids\n', {}],
])('the cgroup settings of a container on %s', (_, controllers, unified) => {
  const root = mkdtempSync(join(tmpdir(), 'troupe-cgroup-'));
  try {
    if (controllers) writeFileSync(join(root, 'cgroup.controllers'), controllers);
    const wire = containerToWire({ name: 'main', attempt: 0, image: 'box' }, hasV2MemoryController(root));
    expect(wire.linux.resources.unified).toEqual(unified);
  } finally {
    rmSync(root, { recursive: true });
  }
});
