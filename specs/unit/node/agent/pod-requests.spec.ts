import { agentFixture, aPod } from '../../../support/fake-host.ts';

async function running() {
  const fixture = agentFixture();
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  return { ...fixture, agent, until: <T>(promise: Promise<T>) => fixture.clock.until(promise) };
}

const offer = (name: string, fence: number, cpuMillis = 100) => ({
  uid: `uid-${name}`,
  namespace: 'default',
  name,
  requests: { cpuMillis, memoryBytes: 0, hostPorts: [] },
  fence,
});

test('grants a repeated offer for the same pod, and refuses an offer that does not fit', async () => {
  const { host, until, agent } = await running();
  expect(await until(host.request('offer', offer('a', 1, 3_000)))).toEqual({ granted: true });
  expect(await until(host.request('offer', offer('a', 2, 3_000)))).toEqual({ granted: true });
  expect(await until(host.request('offer', offer('b', 1, 3_000)))).toEqual({
    granted: false,
    reason: 'Insufficient cpu',
    reasons: ['Insufficient cpu'],
  });
  await agent.stop({ leavePods: true });
});

test('rejects a stale fence for every verb, even after the pod is removed', async () => {
  const { host, until, clock, agent } = await running();
  const pod = aPod('a');
  await until(host.request('offer', offer('a', 10)));
  await expect(until(host.request('offer', offer('a', 9)))).rejects.toMatchObject({ code: 'STALE_FENCE' });
  await expect(until(host.run(pod, 9))).rejects.toMatchObject({ code: 'STALE_FENCE' });
  await until(host.run(pod, 11));
  await expect(until(host.stop(pod, 0, 10))).rejects.toMatchObject({ code: 'STALE_FENCE' });
  await until(host.stop(pod, 0, 12));
  await clock.advance(1_000);
  expect(host.lastReportOf('a').gone).toBe(true);
  await expect(until(host.run(pod, 11))).rejects.toMatchObject({ code: 'STALE_FENCE' });
  expect(await until(host.run(pod, 12))).toEqual({ accepted: false, gone: true });
  expect(agent.pods()).toEqual([]);
  await agent.stop({ leavePods: true });
});

test('a duplicate run request starts one pod and triggers another report', async () => {
  const { host, until, clock, runtime, agent } = await running();
  const pod = aPod('a');
  await until(Promise.all([host.run(pod, 5), host.run(pod, 5)]));
  await clock.advance(1_000);
  const reports = host.reportsOf('a').length;
  await until(host.run(pod, 6));
  await clock.advance(1_000);
  expect(host.reportsOf('a').length).toBe(reports + 1);
  expect(await runtime.listContainers()).toHaveLength(1);
  await agent.stop({ leavePods: true });
});

test('refuses a run request for a pod that no longer fits', async () => {
  const { host, until, agent } = await running();
  const big = (name: string) => aPod(name, { resources: { requests: { cpu: '3' } } });
  await until(host.run(big('a')));
  await expect(until(host.run(big('b')))).rejects.toMatchObject({
    code: 'REFUSED',
    message: 'Insufficient cpu',
  });
  expect(agent.pods().map(({ name }) => name)).toEqual(['a']);
  await agent.stop({ leavePods: true });
});

test('releases the resources of a finished pod', async () => {
  const fixture = agentFixture({ runtime: { images: { nginx: { run: { exitAfterMs: 1_000 } } } } });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  const job = (name: string) =>
    aPod(name, { resources: { limits: { cpu: '4' } } }, { restartPolicy: 'Never' });
  await fixture.clock.until(fixture.host.run(job('a')));
  await fixture.clock.advance(2_000);
  await expect(fixture.clock.until(fixture.host.run(job('b')))).resolves.toMatchObject({ accepted: true });
  await agent.stop({ leavePods: true });
});

test('retries an unacknowledged report with a back-off from 200 ms to 10 s and a higher counter', async () => {
  const { host, until, clock, agent } = await running();
  host.acknowledge = () => undefined;
  const startedAt = clock.now();
  await until(host.run(aPod('a')));
  await clock.advance(60_000);
  const reports = host.reportsOf('a');
  // Each attempt first waits 5 s for the acknowledgement.
  const times = reports.map(({ at }) => at - startedAt);
  expect(times.slice(0, 6)).toEqual([0, 5_200, 10_600, 16_400, 23_000, 31_200]);
  expect(reports.every(({ counter }, at) => at === 0 || counter > reports[at - 1]!.counter)).toBe(true);
  host.acknowledge = () => ({ accepted: true, unknown: false });
  await clock.advance(60_000);
  const acknowledged = host.reportsOf('a').length;
  await clock.advance(60_000);
  expect(host.reportsOf('a').length).toBe(acknowledged);
  await agent.stop({ leavePods: true });
});

test('coalesces changes during an in-flight report into one report of the latest status', async () => {
  const fixture = agentFixture({
    runtime: { images: { nginx: { run: { exitAfterMs: 100, exitCode: 1 } } } },
  });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  let calls = 0;
  fixture.host.acknowledge = () => (++calls === 1 ? undefined : { accepted: true, unknown: false });
  await fixture.clock.until(fixture.host.run(aPod('a')));
  await fixture.clock.advance(4_900);
  expect(fixture.host.reportsOf('a')).toHaveLength(1);
  await fixture.clock.advance(1_000);
  expect(fixture.host.reportsOf('a')).toHaveLength(2);
  expect(fixture.host.lastReportOf('a').status.containerStatuses![0]).toMatchObject({
    restartCount: 1,
    state: { waiting: { reason: 'CrashLoopBackOff' } },
  });
  await agent.stop({ leavePods: true });
});

test('removes a pod that is unknown to its actor', async () => {
  const { host, until, clock, runtime, agent } = await running();
  host.acknowledge = () => ({ accepted: false, unknown: true });
  await until(host.run(aPod('a')));
  await clock.advance(5_000);
  expect(agent.pods()).toEqual([]);
  expect(await runtime.listPodSandbox()).toEqual([]);
  await agent.stop({ leavePods: true });
});

test.each([
  ['offer', {}],
  ['run', { pod: { metadata: { name: 'x', uid: '../../etc' }, spec: { containers: [] } }, fence: 1 }],
  ['run', { pod: { metadata: { name: '../x', uid: 'u' }, spec: { containers: [{ name: 'a' }] } }, fence: 1 }],
  ['run', { pod: { metadata: { name: 'x', uid: 'u' }, spec: { containers: [{ name: '../a' }] } }, fence: 1 }],
  ['stop', { uid: 7 }],
])('rejects a malformed %s request: %j', async (verb, body) => {
  const { host, until, agent } = await running();
  await expect(until(host.request(verb, body))).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  await agent.stop({ leavePods: true });
});

test('accepts no pods until it has a pod CIDR, then reports Ready', async () => {
  const { host, clock, start } = agentFixture();
  host.podCIDR = undefined;
  const cidrs: string[] = [];
  const agent = await start({ onPodCIDR: (cidr) => void cidrs.push(cidr) });
  await clock.advance(1_000);
  expect(await clock.until(host.request('offer', offer('a', 1)))).toMatchObject({ granted: false });
  await expect(clock.until(host.run(aPod('a')))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  const ready = () => host.nodeReports.at(-1).status.conditions.find(({ type }: any) => type === 'Ready');
  expect(ready()).toMatchObject({ status: 'False', reason: 'KubeletNotReady' });
  host.podCIDR = '10.244.7.0/24';
  await clock.until(agent.ready);
  await clock.advance(100);
  expect(cidrs).toEqual(['10.244.7.0/24']);
  expect(ready()).toMatchObject({ status: 'True', reason: 'KubeletReady' });
  expect(host.nodes[0].metadata.labels).toEqual({
    'kubernetes.io/hostname': 'n1',
    'kubernetes.io/os': 'linux',
    'kubernetes.io/arch': 'amd64',
    'beta.kubernetes.io/os': 'linux',
    'beta.kubernetes.io/arch': 'amd64',
  });
  expect(host.nodeReports.at(-1).status).toMatchObject({
    capacity: { cpu: '4', memory: '8Gi', pods: '110' },
    addresses: [{ type: 'InternalIP', address: '192.168.0.1' }],
    nodeInfo: { containerRuntimeVersion: 'simulated://1.0.0' },
  });
  await agent.stop({ leavePods: true });
});

test('sends a heartbeat every second', async () => {
  const { host, clock, agent } = await running();
  const before = host.heartbeats.length;
  await clock.advance(10_000);
  expect(host.heartbeats.length).toBe(before + 10);
  expect(host.heartbeats.at(-1)).toMatchObject({ node: 'n1', at: clock.now(), pods: 0 });
  await agent.stop({ leavePods: true });
  expect(clock.armed).toBe(0);
});

test.each([
  ['that was stopped', 'stop'],
  ['that was unknown to its actor', 'unknown'],
] as const)(
  'does not rerun a pod %s if the agent crashed before its removal was acknowledged',
  async (_how, why) => {
    const { host, until, clock, runtime, agent, start } = await running();
    await until(host.run(aPod('a'), 5));
    await clock.advance(1_000);
    host.acknowledge = ({ gone }) => (gone ? undefined : { accepted: false, unknown: why === 'unknown' });
    await until(why === 'stop' ? host.stop(aPod('a'), 0, 6) : host.run(aPod('a'), 6));
    await clock.advance(40_000);
    expect(await runtime.listPodSandbox()).toEqual([]);
    await agent.stop({ leavePods: true });
    const second = await start();
    await until(second.ready);
    expect(await until(host.run(aPod('a'), 6))).toMatchObject({ gone: true });
    await clock.advance(10_000);
    expect(await runtime.listPodSandbox()).toEqual([]);
    host.acknowledge = () => ({ accepted: true, unknown: false });
    await clock.advance(60_000);
    expect(second.pods()).toEqual([]);
    await second.stop({ leavePods: true });
    // The checkpoint is removed once the report is acknowledged.
    const third = await start();
    await until(third.ready);
    const reports = host.reportsOf('a').length;
    await clock.advance(60_000);
    expect(host.reportsOf('a')).toHaveLength(reports);
    await third.stop({ leavePods: true });
  },
);
