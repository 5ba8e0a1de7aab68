// The cgroup parent that a runtime with the systemd driver receives.

import type { Runtime } from '../../../../actors/node/ports/runtime.ts';
import type { ContainerConfig, SandboxConfig } from '../../../../actors/node/ports/runtime-types.ts';
import { inSlices } from '../../../../drivers/runtime/cgroups/systemd-cgroups.ts';

test('both the sandbox and its containers get the slice of the pod', async () => {
  const runtime = inSlices({
    runPodSandbox: async (sandbox) => sandbox.cgroupParent,
    createContainer: async (_id, _config, sandbox) => sandbox.cgroupParent,
  } as Runtime);
  const sandbox = { cgroupParent: '/troupe1/pod15e9-e272' } as SandboxConfig;
  const slice = '/troupe1.slice/troupe1-pod15e9_e272.slice';
  expect(await runtime.runPodSandbox(sandbox)).toBe(slice);
  expect(await runtime.createContainer('id', {} as ContainerConfig, sandbox)).toBe(slice);
});
