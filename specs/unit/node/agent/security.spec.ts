import { securityOf } from '../../../../actors/node/agent/container/security.ts';
import type { NodeScope } from '../../../../actors/node/agent/scope.ts';
import { MemoryCgroups } from '../../../../actors/node/ports/memory-cgroups.ts';
import type { ContainerConfig, SandboxConfig } from '../../../../actors/node/ports/runtime.ts';
import { MemoryFiles } from '../../../../drivers/files/memory.ts';
import { type AgentFixture, agentFixture, aPod } from '../../../support/fake-host.ts';

const scope = { files: new MemoryFiles() } as unknown as NodeScope;

/** Returns the security settings that the runtime receives for a pod's only container. */
function settingsFor(container: object, shared: object = {}, image = {}) {
  const pod = aPod('web', { securityContext: container }, { securityContext: shared });
  return securityOf(scope, pod, pod.spec!.containers[0]!, image);
}

test("the container's securityContext overrides the pod's", () => {
  expect(settingsFor({ runAsUser: 5 }, { runAsUser: 6, runAsGroup: 7 })).toMatchObject({
    runAsUser: 5,
    runAsGroup: 7,
  });
  expect(
    settingsFor({ seccompProfile: { type: 'Unconfined' } }, { seccompProfile: { type: 'RuntimeDefault' } }),
  ).toMatchObject({
    seccomp: { type: 'Unconfined' },
  });
  expect(settingsFor({}, { supplementalGroups: [3, 4], fsGroup: 5 })).toMatchObject({
    supplementalGroups: [3, 4, 5],
  });
});

test("runAsGroup without runAsUser uses the image's user", () => {
  expect(settingsFor({ runAsGroup: 7 })).toMatchObject({ runAsUser: 0, runAsGroup: 7 });
  expect(settingsFor({ runAsGroup: 7 }, {}, { uid: 33 })).toMatchObject({ runAsUser: 33, runAsGroup: 7 });
  expect(settingsFor({ runAsGroup: 7 }, {}, { userName: 'www-data' })).toMatchObject({
    runAsUserName: 'www-data',
    runAsGroup: 7,
  });
});

test('accepts capabilities with and without the CAP_ prefix', () => {
  const { addCapabilities, dropCapabilities } = settingsFor({
    capabilities: { add: ['CAP_NET_ADMIN', 'sys_time'], drop: ['ALL'] },
  });
  expect(addCapabilities).toEqual(['NET_ADMIN', 'SYS_TIME']);
  expect(dropCapabilities).toEqual(['ALL']);
});

test('masks sensitive /proc paths unless the container is privileged', () => {
  expect(settingsFor({}).maskedPaths).toContain('/proc/kcore');
  expect(settingsFor({}).readonlyPaths).toContain('/proc/sys');
  expect(settingsFor({ privileged: true }).maskedPaths).toBeUndefined();
  expect(settingsFor({ allowPrivilegeEscalation: false }).noNewPrivileges).toBe(true);
  expect(settingsFor({ allowPrivilegeEscalation: true }).noNewPrivileges).toBe(false);
});

const record = (created: ContainerConfig[]) => (config: ContainerConfig) => {
  created.push(config);
  return {};
};

async function running(spec: object, container: object = {}) {
  const created: ContainerConfig[] = [];
  const fixture = agentFixture({
    runtime: { images: { nginx: { run: record(created) } } },
  });
  const cgroups = new MemoryCgroups();
  const agent = await fixture.start({ cgroups });
  await fixture.clock.until(agent.ready);
  return {
    ...fixture,
    agent,
    created,
    cgroups,
    async run() {
      await fixture.clock.until(fixture.host.run(aPod('web', container, spec)));
      await fixture.clock.advance(1_000);
    },
  };
}

const waiting = (fixture: AgentFixture) =>
  fixture.host.lastReportOf('web').status.containerStatuses![0]!.state!.waiting;

test.each([
  [{}, [{ name: 'kernel.msgmax', value: '1' }], 'forbidden sysctl: "kernel.msgmax" not allowlisted'],
  [{}, [{ name: 'kernel/sem', value: '1' }], 'forbidden sysctl: "kernel.sem" not allowlisted'],
  [
    { hostNetwork: true },
    [{ name: 'net.ipv4.tcp_syncookies', value: '1' }],
    'forbidden sysctl: "net.ipv4.tcp_syncookies" not allowed with host net enabled',
  ],
  [
    { hostIPC: true },
    [{ name: 'kernel.shm_rmid_forced', value: '1' }],
    'forbidden sysctl: "kernel.shm_rmid_forced" not allowed with host ipc enabled',
  ],
])('fails a pod with unsafe sysctls: %j %j', async (more, sysctls, text) => {
  const fixture = await running({ ...more, securityContext: { sysctls } });
  await fixture.run();
  const message = `Pod was rejected: ${text}`;
  expect(fixture.host.lastReportOf('web').status).toMatchObject({
    phase: 'Failed',
    reason: 'SysctlForbidden',
    message,
  });
  expect(fixture.recordedEvents).toEqual([{ reason: 'SysctlForbidden', message, name: 'web' }]);
  expect(await fixture.runtime.listPodSandbox()).toEqual([]);
  await fixture.clock.until(fixture.host.stop(aPod('web')));
  await fixture.clock.advance(1_000);
  expect(fixture.host.lastReportOf('web')).toMatchObject({ gone: true });
  await fixture.agent.stop({ leavePods: true });
});

test('passes safe sysctls and the privileged flag to the sandbox', async () => {
  const sysctls = [{ name: 'net.ipv4.ip_local_port_range', value: '1024 65535' }];
  const fixture = await running(
    { securityContext: { sysctls, runAsGroup: 7 } },
    { securityContext: { privileged: true } },
  );
  const sandboxes: SandboxConfig[] = [];
  const run = fixture.runtime.runPodSandbox.bind(fixture.runtime);
  jest.spyOn(fixture.runtime, 'runPodSandbox').mockImplementation((config) => {
    sandboxes.push(config);
    return run(config);
  });
  await fixture.run();
  expect(sandboxes).toMatchObject([
    { sysctls: { 'net.ipv4.ip_local_port_range': '1024 65535' }, privileged: true, runAsGroup: undefined },
  ]);
  await fixture.agent.stop({ leavePods: true });
});

test.each([
  ['deny.json', '{"defaultAction":"SCMP_ACT_ALLOW"}', undefined],
  ['deny.json', 'no JSON', 'it is not a JSON object with a defaultAction'],
  ['absent.json', '{}', expect.stringContaining('no such file in ')],
  ['../node.json', '{}', "the path is outside the node's seccomp profile directory"],
])(
  'loads or rejects the Localhost seccomp profile %s with content %j',
  async (localhostProfile, content, problem) => {
    const fixture = await running(
      {},
      { securityContext: { seccompProfile: { type: 'Localhost', localhostProfile } } },
    );
    await fixture.files.write('seccomp/deny.json', new TextEncoder().encode(content));
    await fixture.run();
    if (problem === undefined) {
      expect(fixture.created[0]!.security!.seccomp).toEqual({
        type: 'Localhost',
        path: fixture.files.absolute('seccomp/deny.json'),
      });
    } else {
      const text = typeof problem === 'string' ? problem : 'no such file in ';
      expect(fixture.created).toEqual([]);
      expect(waiting(fixture)).toMatchObject({
        reason: 'CreateContainerError',
        message: expect.stringContaining(`cannot load seccomp profile "${localhostProfile}": ${text}`),
      });
    }
    await fixture.agent.stop({ leavePods: true });
  },
);

test("sets the pod's cgroup limits, and removes the cgroup with the pod", async () => {
  const fixture = await running({}, { resources: { limits: { cpu: '500m', memory: '32Mi' } } });
  await fixture.run();
  expect(await fixture.cgroups.boundsOf('/troupe/poduid-web')).toMatchObject({
    cpuQuotaMicros: 50_000,
    memoryBytes: 2 ** 25,
  });
  expect(fixture.created[0]!.resources).toMatchObject({ memoryLimitBytes: 2 ** 25, oomScoreAdj: -997 });
  expect(fixture.host.lastReportOf('web').status.qosClass).toBe('Guaranteed');
  await fixture.clock.until(fixture.host.stop(aPod('web')));
  await fixture.clock.advance(1_000);
  expect(await fixture.cgroups.boundsOf('/troupe/poduid-web')).toBeUndefined();
  await fixture.agent.stop({ leavePods: true });
});
