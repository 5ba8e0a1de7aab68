// Requests and limits on a real containerd: cgroup settings, OOM kills, usage metrics and ephemeral storage.
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { cgroupFolders, isCgroupV2 } from '../../drivers/runtime/cgroups/cgroups.ts';
import { podCgroups } from '../../drivers/runtime/cgroups/pod-cgroups.ts';
import type { Node } from '../../schemas/node.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { bytesOf, cpuMillis } from '../../schemas/quantity.ts';
import { waitLimit } from '../support/load.ts';
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';
import { isPodFinished, runScriptPod, scriptPod } from '../support/script-pod.ts';

const MEBIBYTE = 2 ** 20;
const FILES = isCgroupV2()
  ? { weight: 'cpu.weight', quota: 'cpu.max', memory: 'memory.max' }
  : { weight: 'cpu.shares', quota: 'cpu.cfs_quota_us', memory: 'memory.limit_in_bytes' };
let cluster: RealCluster;

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd', flags: ['--pod-max-pids', '200'] });
  // Started early for the last test, since the runtime measures a container's writable layer only every ten seconds.
  const writer = 'dd if=/dev/zero of=/big bs=1M count=3; sleep 600';
  const resources = { limits: { 'ephemeral-storage': '1Mi' } };
  await cluster.client.create(scriptPod('writer', writer, { container: { resources } }));
}, 60_000);

afterAll(async () => {
  expect(await cluster.remove()).toEqual([]);
}, 60_000);

const running = ({ status }: Pod) => status?.phase === 'Running';
const cgroupOf = ({ metadata }: Pod) =>
  `${nodeResourceNames(cluster.directory).cgroupRoot}/pod${metadata.uid}`;

/** Reads the first number in a cgroup file of the pod's container. */
async function readCgroupFile(pod: Pod, name: string): Promise<number> {
  const id = pod.status!.containerStatuses![0]!.containerID!.replace('containerd://', '');
  for (const folder of await cgroupFolders(`${cgroupOf(pod)}/${id}`)) {
    const text = await readFile(path.join(folder, name), 'utf8').catch(() => undefined);
    if (text !== undefined) return Number.parseInt(text, 10);
  }
  throw new Error(`no control group of ${id} has ${name}`);
}

test('requests and limits are applied to the cgroups of the container and the pod', async () => {
  const resources = { requests: { cpu: '100m', memory: '16Mi' }, limits: { cpu: '250m', memory: '48Mi' } };
  await cluster.client.create(scriptPod('bounded', 'sleep 600', { container: { resources } }));
  await cluster.client.create(scriptPod('free', 'sleep 600'));
  const [bounded, free] = await Promise.all(
    ['bounded', 'free'].map((name) => cluster.client.pod(name).until(running)),
  );
  expect(bounded!.status!.qosClass).toBe('Burstable');
  expect(await podCgroups().boundsOf(cgroupOf(bounded!))).toEqual({
    // cgroup v2 stores 81 to 106 shares as the weight 4.
    cpuShares: isCgroupV2() ? 81 : 102,
    cpuQuotaMicros: 25_000,
    memoryBytes: 48 * MEBIBYTE,
    processes: 200,
  });
  expect(await readCgroupFile(bounded!, FILES.weight)).toBe(isCgroupV2() ? 4 : 102);
  expect(await readCgroupFile(bounded!, FILES.quota)).toBe(25_000);
  expect(await readCgroupFile(bounded!, FILES.memory)).toBe(48 * MEBIBYTE);
  expect(free!.status!.qosClass).toBe('BestEffort');
  expect(await podCgroups().boundsOf(cgroupOf(free!))).toEqual({
    cpuShares: 2,
    cpuQuotaMicros: undefined,
    memoryBytes: undefined,
    processes: 200,
  });
  await Promise.all(
    ['bounded', 'free'].map((name) => cluster.client.pod(name).delete({ gracePeriodSeconds: 0 })),
  );
  await Promise.all(['bounded', 'free'].map((name) => cluster.client.pod(name).untilGone()));
  await until('their groups are gone', async () => {
    const left = [...(await cgroupFolders(cgroupOf(bounded!))), ...(await cgroupFolders(cgroupOf(free!)))];
    return left.length === 0 ? true : undefined;
  });
}, 60_000);

test('a resize raises and lowers the limits of a running container and its pod', async () => {
  const sized = (cpu: string, memory: string) => ({
    requests: { cpu: '10m', memory: '8Mi' },
    limits: { cpu, memory },
  });
  await cluster.client.create(
    scriptPod('resized', 'sleep 600', { container: { resources: sized('200m', '48Mi') } }),
  );
  const pod = cluster.client.pod('resized');
  const before = await pod.until(running);
  for (const [millis, mebibytes] of [
    [400, 96],
    [100, 24],
  ] as const) {
    const containers = [{ name: 'main', resources: sized(`${millis}m`, `${mebibytes}Mi`) }];
    await cluster.client.patch('pods', 'resized', { spec: { containers } }, { subresource: 'resize' });
    await pod.until(
      ({ status }) =>
        status!.containerStatuses![0]!.resources!.limits!.cpu === `${millis}m` &&
        !status!.conditions!.some(({ type }) => type.startsWith('PodResize')),
    );
    const [cpuQuotaMicros, memoryBytes] = [millis * 100, mebibytes * MEBIBYTE];
    expect(await podCgroups().boundsOf(cgroupOf(before))).toMatchObject({ cpuQuotaMicros, memoryBytes });
    expect(await readCgroupFile(before, FILES.quota)).toBe(cpuQuotaMicros);
    expect(await readCgroupFile(before, FILES.memory)).toBe(memoryBytes);
  }
  await pod.delete({ gracePeriodSeconds: 0 });
}, 60_000);

test("a container reads its pod's limit, and only its user can read its token", async () => {
  const env = [{ name: 'MEMORY', valueFrom: { resourceFieldRef: { resource: 'limits.memory' } } }];
  const spec = { securityContext: { runAsUser: 1000 }, resources: { limits: { memory: '128Mi' } } };
  const script = 'echo $MEMORY $(stat -L -c "%u %a" /var/run/secrets/kubernetes.io/serviceaccount/token)';
  expect(await runScriptPod(cluster.client, 'reader', script, { container: { env }, spec })).toBe(
    '134217728 1000 600',
  );
}, 60_000);

test('sets oom_score_adj according to the QoS class', async () => {
  const adjust = 'cat /proc/self/oom_score_adj';
  const node = (await cluster.client.get('nodes', 'n1')) as Node;
  const memory = bytesOf(node.status!.capacity!.memory!);
  const requestedBytes = Math.floor(memory / 20);
  const pid = await cluster.pidOf('containerd');
  // Without permission to lower the score, it cannot go below that of containerd, or of its shims, which is one higher.
  const minScore = Number(await readFile(`/proc/${pid}/oom_score_adj`, 'utf8'));
  const exact = { limits: { cpu: '100m', memory: '32Mi' } };
  const [bestEffort, burstable, guaranteed] = await Promise.all([
    runScriptPod(cluster.client, 'best-effort', adjust),
    runScriptPod(cluster.client, 'burstable', adjust, {
      container: { resources: { requests: { memory: `${requestedBytes}` } } },
    }),
    runScriptPod(cluster.client, 'guaranteed', adjust, { container: { resources: exact } }),
  ]);
  expect(bestEffort).toBe('1000');
  expect(Number(burstable)).toBe(1_000 - Math.floor((1_000 * requestedBytes) / memory));
  expect(Number(guaranteed)).toBeGreaterThanOrEqual(Math.max(-997, minScore));
  expect(Number(guaranteed)).toBeLessThanOrEqual(Math.max(-997, minScore + 1));
}, 60_000);

test('a container over its memory limit is OOMKilled, and restarted according to its restartPolicy', async () => {
  const greedy = 'x=$(head -c 67108864 /dev/zero | tr "\\0" x); echo done; sleep 600';
  const resources = { limits: { memory: '32Mi' } };
  await cluster.client.create(scriptPod('once', greedy, { container: { resources } }));
  await cluster.client.create(
    scriptPod('again', greedy, { container: { resources }, spec: { restartPolicy: 'Always' } }),
  );
  const once = await cluster.client.pod('once').until(isPodFinished);
  const killed = { terminated: { reason: 'OOMKilled', exitCode: 137 } };
  expect(once.status).toMatchObject({ phase: 'Failed', containerStatuses: [{ state: killed }] });
  const again = await cluster.client
    .pod('again')
    .until(({ status }) => (status?.containerStatuses?.[0]?.restartCount ?? 0) > 0);
  expect(again.status!.containerStatuses).toMatchObject([{ lastState: killed }]);
  await cluster.client.pod('again').delete({ gracePeriodSeconds: 0 });
}, 60_000);

test('top reports resource usage as a table and as metrics objects', async () => {
  const resources = { limits: { cpu: '200m', memory: '64Mi' } };
  await cluster.client.create(scriptPod('busy', 'while :; do :; done', { container: { resources } }));
  await cluster.client.pod('busy').until(running);
  const table = await cluster.troupe('top', 'pods', 'busy', '--containers');
  expect([table.code, table.stderr]).toEqual([0, '']);
  const [header, row] = table.stdout.trim().split('\n');
  expect(header!.split(/ +/)).toEqual(['POD', 'NAME', 'CPU(cores)', 'MEMORY(bytes)']);
  const [pod, container, cpu, memory] = row!.split(/ +/);
  expect([pod, container]).toEqual(['busy', 'main']);
  // The quota is 200m. On a busy machine the container gets less.
  expect(Number.parseInt(cpu!, 10)).toBeGreaterThan(20);
  expect(Number.parseInt(cpu!, 10)).toBeLessThan(260);
  expect(memory).toMatch(/^\d+Mi$/);

  const { items } = await cluster.client.usage('pods', { name: 'default/busy' });
  expect(items).toMatchObject([{ kind: 'PodMetrics', metadata: { name: 'busy', namespace: 'default' } }]);
  const nodes = await cluster.troupe('top', 'nodes', '-o', 'json');
  const [usage] = JSON.parse(nodes.stdout).items.map((one: any) => one.usage);
  const node = (await cluster.client.get('nodes', 'n1')) as Node;
  expect(cpuMillis(usage.cpu)).toBeGreaterThan(20);
  expect(cpuMillis(usage.cpu)).toBeLessThanOrEqual(cpuMillis(node.status!.capacity!.cpu!) * 1.1);
  expect(bytesOf(usage.memory)).toBeLessThan(bytesOf(node.status!.capacity!.memory!));
  await cluster.client.pod('busy').delete({ gracePeriodSeconds: 0 });
}, 60_000);

test('metrics list a restarted container only once', async () => {
  const script = 'if [ -e /d/x ]; then sleep 600; fi; touch /d/x; exit 1';
  const volume = { container: { volumeMounts: [{ name: 'd', mountPath: '/d' }] } };
  const spec = { restartPolicy: 'Always', volumes: [{ name: 'd', emptyDir: {} }] };
  await cluster.client.create(scriptPod('restarted', script, { ...volume, spec }));
  await cluster.client.pod('restarted').until(({ status }) => {
    const [main] = status?.containerStatuses ?? [];
    return main?.restartCount === 1 && main.ready;
  });
  // The latest sample may be older than the pod.
  const items = await until('it is measured', async () => {
    const usage = await cluster.client.usage('pods', { name: 'default/restarted' });
    return usage.items.length > 0 ? usage.items : undefined;
  });
  expect(items).toMatchObject([
    { containers: [{ name: 'main', usage: { memory: expect.stringMatching(/^[1-9]/) } }] },
  ]);
  await cluster.client.pod('restarted').delete({ gracePeriodSeconds: 0 });
}, 60_000);

test('a pod that requests an extended resource that no node has is Unschedulable', async () => {
  const resources = { limits: { 'example.com/gpu': '1' } };
  await cluster.client.create(scriptPod('special', 'true', { container: { resources } }));
  const scheduled = ({ status }: Pod) => status?.conditions?.find(({ type }) => type === 'PodScheduled');
  const pod = await cluster.client.pod('special').until((one) => scheduled(one)?.message !== undefined);
  expect(scheduled(pod)).toMatchObject({
    status: 'False',
    reason: 'Unschedulable',
    message:
      '0/1 nodes are available: 1 Insufficient example.com/gpu. preemption: ' +
      '0/1 nodes are available: 1 Preemption is not helpful for scheduling.',
  });
}, 60_000);

test('a pod whose writable layer exceeds its ephemeral-storage limit is evicted', async () => {
  const pod = await cluster.client.pod('writer').until(isPodFinished, waitLimit(60_000));
  expect(pod.status).toMatchObject({
    phase: 'Failed',
    reason: 'Evicted',
    message: 'Pod ephemeral local storage usage exceeds the total limit of containers 1Mi.',
  });
  const described = await cluster.troupe('describe', 'pod', 'writer');
  expect(described.stdout).toMatch(/Status: +Failed\nReason: +Evicted\n/);
  expect(described.stdout).toMatch(/Warning +Evicted /);
}, 90_000);
