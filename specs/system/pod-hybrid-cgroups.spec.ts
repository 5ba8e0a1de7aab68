// Pods on a machine whose /sys/fs/cgroup is read-only, as systemd mounts it with cgroup v1. With cgroup v2 the mounts
// stay as they are.
import { OCI_RUNTIMES } from '../support/containerd-2.ts';
import { type IsolatedMachine, MIRROR, startIsolatedMachine } from '../support/isolated-machine.ts';
import { busybox } from '../support/real-cluster.ts';

jest.setTimeout(180_000);

const CLIENT = 'troupe --context-file state/context.json';
const MOUNTS = 'grep /sys/fs/cgroup /proc/self/mountinfo';

let machine: IsolatedMachine;
beforeAll(async () => {
  machine = await startIsolatedMachine();
  await machine.run(`ip link add eth0 type veth peer eth1; ip address add 192.0.2.1/24 dev eth0
    ip link set eth0 up; ip link set eth1 up; ip route add default via 192.0.2.254
    [ -e /sys/fs/cgroup/cgroup.controllers ] || mount -o remount,bind,ro /sys/fs/cgroup`);
});
afterAll(async () => {
  await machine?.attempt('troupe down --yes --directory state');
  await machine?.remove();
});

test("crun and runc start pods with their limits, and the machine's mounts do not change", async () => {
  const before = await machine.run(MOUNTS);
  expect((await machine.attempt('troupe doctor --directory state')).stdout).toMatch(/ok +cgroups/);
  await machine.run(`troupe up --detach --node n1 --directory state --registry-mirror ${MIRROR}`);
  const script = 'cd /sys/fs/cgroup; cat memory.max memory/memory.limit_in_bytes; sleep 600';
  for (const name of OCI_RUNTIMES) {
    const pod: any = busybox(name, ['sh', '-c', script], { runtimeClassName: name });
    pod.spec.containers[0].resources = { limits: { memory: '64Mi' } };
    const runtimeClass = {
      apiVersion: 'node.k8s.io/v1',
      kind: 'RuntimeClass',
      metadata: { name },
      handler: name,
    };
    await machine.run(
      `${CLIENT} apply -f -`,
      [runtimeClass, pod].map((one) => JSON.stringify(one)).join('\n---\n'),
    );
    expect(await machine.eventually(`${CLIENT} logs ${name} | grep '^[0-9]'`)).toBe(String(64 * 2 ** 20));
  }
  expect(await machine.run(MOUNTS)).toBe(before);
  await machine.run('troupe down --yes --directory state');
});
