// A node as current distributions run it: under systemd, with cgroup v2 and containerd 2. The tests depend on their
// order.
import { EmulatedCluster, scriptPod } from '../support/emulated-cluster.ts';
import {
  EMULATED_MS,
  type EmulatedMachine,
  NODE_PROCESS,
  startEmulatedMachine,
} from '../support/emulated-machine.ts';
import { metric } from '../support/telemetry.ts';

jest.setTimeout(EMULATED_MS);

const FETCH = 'busybox timeout 20 busybox wget -qO- http://web.default.svc.cluster.local/file';
const LIMITS = 'cd /sys/fs/cgroup; cat cpu.max memory.max memory.oom.group';

let machine: EmulatedMachine;
let cluster: EmulatedCluster;

beforeAll(async () => {
  machine = await startEmulatedMachine();
  cluster = new EmulatedCluster(machine);
});

afterAll(async () => {
  cluster?.close();
  await machine?.remove();
});

/** Resolves once the new agent is ready. */
function restartUnit(): Promise<string> {
  const marker = `${cluster.directory}/node.ready`;
  return machine.run(`rm -f ${marker}; systemctl restart troupe
    until [ -e ${marker} ]; do systemctl is-active troupe > /dev/null; sleep 2; done`);
}

test('up starts a node with containerd 2 on cgroup v2', async () => {
  expect(await machine.run('cat /proc/1/comm; stat -fc %T /sys/fs/cgroup')).toBe('systemd\ncgroup2fs');
  await cluster.up("--eviction-hard 'memory.available<1800Mi'");
  const { status } = await cluster.call('GET', '/api/v1/nodes/emulated');
  expect(status.nodeInfo.containerRuntimeVersion).toMatch(/^containerd:\/\/v?2\./);
});

test('a pod reads the volume of another pod through its Service', async () => {
  await cluster.createWeb();
  await cluster.call('POST', 'pods', scriptPod('client', 'exec sleep 86400'));
  await Promise.all([cluster.running('web'), cluster.running('client')]);
  await cluster.exec('web', 'echo kept > /data/file');
  expect(await cluster.exec('client', FETCH)).toBe('kept');
});

test("a container has its limits, and its exec processes do not inherit the node's OOM score", async () => {
  expect(await cluster.exec('web', LIMITS)).toBe(`50000 100000\n${64 * 2 ** 20}\n1`);
  const scores = 'cat /proc/1/oom_score_adj /proc/self/oom_score_adj';
  expect(await cluster.exec('web', scores)).toBe('-997\n-997');
  expect(await cluster.exec('client', scores)).toBe('1000\n1000');
});

test("cAdvisor's series count a container's throttling, disk writes and network on cgroup v2", async () => {
  await cluster.exec('web', 'busybox dd if=/dev/zero of=/data/big bs=1M count=4 conv=fsync; rm /data/big');
  await cluster.exec('web', "busybox timeout 10 sh -c 'while :; do :; done' || true");
  const text = await cluster.kubectl('get', '--raw', '/api/v1/nodes/emulated/proxy/metrics/cadvisor');
  const value = (name: string) => metric(text, `container_${name}`, { pod: 'web' });
  expect(value('fs_writes_bytes_total')).toBeGreaterThanOrEqual(4 * 2 ** 20);
  for (const name of ['cpu_cfs_throttled_periods_total', 'memory_rss', 'network_transmit_bytes_total'])
    expect(value(name)).toBeGreaterThan(0);
});

test('the unit takes over the running containers', async () => {
  const before = await cluster.running('web');
  await machine.run('troupe up --systemd --wait 10m; systemctl is-active troupe');
  expect(await cluster.exec('client', FETCH)).toBe('kept');
  expect(await cluster.running('web')).toEqual(before);
});

test('the unit gets a new flag without a restart of its own, and keeps it for the reboot below', async () => {
  const supervisor = () => machine.run('systemctl show --property=MainPID troupe');
  const before = [await supervisor(), await cluster.running('web')];
  await machine.run('troupe up --detach --wait 10m --max-pods 33');
  expect([await supervisor(), await cluster.running('web')]).toEqual(before);
});

test('pods resolve names while the unit is stopped, and the next agent adopts the DNS process', async () => {
  const servers = () => machine.run("grep -sla 'dns-standb[y]' /proc/[0-9]*/cmdline | cut -d / -f 3");
  const pid = await servers();
  expect(pid).toMatch(/^\d+$/);
  const { spec } = await cluster.call('GET', 'services/web');
  const server = await cluster.exec('web', "busybox awk '/^nameserver/ { print $2 }' /etc/resolv.conf");
  // `exec` needs the agent, so the query is sent from the pod's network namespace.
  const lookUp = () =>
    machine.run(`pid=$(grep -sla 'http[d]' /proc/[0-9]*/cmdline | head -n 1 | cut -d / -f 3)
      nsenter --net --target $pid dig +short +time=20 @${server} web.default.svc.cluster.local`);
  await machine.run('systemctl stop troupe');
  expect([await servers(), await lookUp()]).toEqual([pid, spec.clusterIP]);
  await restartUnit();
  expect([await servers(), await lookUp()]).toEqual([pid, spec.clusterIP]);
});

test('after a reboot, the unit starts the pods with their volumes', async () => {
  const [web, client] = [await cluster.running('web'), await cluster.running('client')];
  await machine.powerOff();
  await machine.boot();
  await cluster.running('web', web);
  await cluster.running('client', client);
  expect((await cluster.call('GET', '/api/v1/nodes/emulated')).status.capacity.pods).toBe('33');
  expect(await cluster.exec('client', FETCH)).toBe('kept');
});

test("the OOM killer prefers every pod to the node's processes", async () => {
  const scores = await machine.run(`cd /sys/fs/cgroup/system.slice/troupe.service
    for pid in $(cat cgroup.procs); do echo $(cat /proc/$pid/oom_score_adj /proc/$pid/comm); done`);
  const node = `-999 ${NODE_PROCESS}`;
  const shim = '-998 containerd-shim';
  const found = scores
    .split('\n')
    .filter((line) => line.endsWith(NODE_PROCESS) || /containerd|nats/.test(line));
  // The supervisor, the host, the agent and the DNS process run on Node.js.
  expect(found.sort()).toEqual(
    [shim, shim, '-999 containerd', '-999 nats-server', node, node, node, node].sort(),
  );
});

test('restarting the unit and reloading systemd keep containers and their limits', async () => {
  const before = await cluster.running('web');
  await restartUnit();
  await machine.run('systemctl daemon-reload');
  expect(await cluster.exec('client', FETCH)).toBe('kept');
  expect(await cluster.exec('web', LIMITS)).toBe(`50000 100000\n${64 * 2 ** 20}\n1`);
  expect(await cluster.running('web')).toEqual(before);
});

test('when a child process exceeds the memory limit, the whole container is OOMKilled', async () => {
  const script = 'busybox dd if=/dev/zero of=/dev/null bs=128M count=1; echo survived; exit 0';
  const resources = { limits: { memory: '32Mi' } };
  await cluster.call('POST', 'pods', scriptPod('greedy', script, { restartPolicy: 'Never' }, { resources }));
  const { status } = await cluster.waitFor('pods/greedy', (pod) => /Failed|Succeeded/.test(pod.status.phase));
  expect(status.containerStatuses[0].state.terminated).toMatchObject({ reason: 'OOMKilled', exitCode: 137 });
});

test('under memory pressure, the pod that uses the memory is evicted', async () => {
  const before = await cluster.running('web');
  const script = 'busybox dd if=/dev/zero bs=1G count=1 | sleep 86400';
  await cluster.call('POST', 'pods', scriptPod('hog', script));
  const { status } = await cluster.waitFor('pods/hog', (pod) => pod.status.phase === 'Failed');
  expect(status).toMatchObject({ reason: 'Evicted', message: expect.stringContaining('memory') });
  expect(await cluster.running('web')).toEqual(before);
});

test('down removes the pods, their cgroups and their mounts', async () => {
  await machine.run('troupe down --yes --volumes');
  const left = await machine.run(`grep -shE 'containerd|nats-server|httpd' /proc/[0-9]*/comm || true
    grep ${cluster.directory} /proc/mounts || true; ls -A /var/lib/troupe; find /sys/fs/cgroup -name 'pod*'`);
  expect(left).toBe('');
});
