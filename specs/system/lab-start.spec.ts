// `troupe lab up` on a computer with the mounts of systemd, and what it reports when a process of the lab fails.
import { type IsolatedMachine, startIsolatedMachine } from '../support/isolated-machine.ts';

/** A lab machine hides these mounts below its own /sys and /run. A tmpfs stands in for a type that the kernel lacks. */
const SYSTEMD_MOUNTS = [
  'securityfs /sys/kernel/security',
  'debugfs /sys/kernel/debug',
  'tracefs /sys/kernel/tracing',
  'configfs /sys/kernel/config',
  'bpf /sys/fs/bpf',
  'pstore /sys/fs/pstore',
  'fusectl /sys/fs/fuse/connections',
  'mqueue /dev/mqueue',
  'hugetlbfs /dev/hugepages',
  'tmpfs /run/lock',
  'tmpfs /run/user/0',
  'ramfs /run/credentials/systemd-sysctl.service',
];
const MOUNT_ALL = `mount -t tmpfs tmpfs /run; mkdir -p /run/lock /run/user/0 /run/credentials/systemd-sysctl.service
  while read -r type point; do
    if [ -d "$point" ]; then mount -t "$type" "$type" "$point" || mount -t tmpfs tmpfs "$point"; fi
  done
  mkdir -p stacked/hidden; mount -t tmpfs tmpfs stacked/hidden
  for layer in 1 2; do mount -t tmpfs tmpfs stacked; mkdir -p stacked/hidden; done`;
const LAB = `--name start${process.pid} --directory $PWD/lab`;
const UP = `TMPDIR=$PWD troupe lab up --nodes 1 --image busybox ${LAB}`;

jest.setTimeout(300_000);
let computer: IsolatedMachine;
/** The computer starts with copies of other specs' mounts, which go when those specs remove their mount points. */
let ofOtherSpecs: string[] = [];
const mounts = async () =>
  (await computer.run('cat /proc/self/mountinfo'))
    .split('\n')
    .filter((line) => !ofOtherSpecs.includes(line))
    .join('\n');
beforeAll(async () => {
  computer = await startIsolatedMachine();
  ofOtherSpecs = (await mounts()).split('\n').filter((line) => / \/(run|tmp|var)\//.test(line));
  await computer.run(MOUNT_ALL, `${SYSTEMD_MOUNTS.join('\n')}\n`);
});
afterEach(() => computer?.run(`troupe lab down ${LAB}`));
afterAll(() => computer?.remove());

test('a lab runs a pod despite hidden and stacked mounts, and leaves the mounts unchanged', async () => {
  const before = await mounts();
  expect(before).toMatch(/ \/sys\/(kernel|fs\/bpf)\S* .* shared:/);
  await computer.run(UP);
  const pod = `{ apiVersion: v1, kind: Pod, metadata: { name: hello }, spec: { restartPolicy: Never,
    containers: [{ name: main, image: busybox, command: [echo, started] }] } }`;
  await computer.run('troupe --context-file lab/context.json apply -f -', `---\n${pod}`);
  expect(await computer.eventually('troupe --context-file lab/context.json logs hello | grep .')).toBe(
    'started',
  );
  await computer.run(`troupe lab down ${LAB}`);
  expect(await mounts()).toBe(before);
});

test('a failed start names the process, shows its last lines and keeps the logs', async () => {
  await computer.run(`printf '#!/bin/sh\\necho this containerd is broken; exit 1\\n' > broken; chmod +x broken
    mount --bind broken "$(command -v containerd)"`);
  const { exitCode, stderr } = await computer.attempt(UP);
  expect(exitCode).toBe(1);
  expect(stderr).toMatch(
    /error: (the agent of n1 exited 5 times in a row|no progress for \d+ s, still waiting for the agent of n1)\./,
  );
  expect(stderr).toMatch(/Last lines of node\.log:\n.*this containerd is broken/s);
  const [, kept] = /^The logs of all machines are in (\S+)$/m.exec(stderr)!;
  expect(await computer.run(`cat ${kept}/n1/containerd.log`)).toContain('this containerd is broken');
  expect(await computer.run(`cd ${kept}; echo */*`)).toBe(
    'h1/host.log h1/machine.log n1/containerd.log n1/machine.log n1/node.log s1/machine.log s1/nats.log sw/machine.log sw/registry.log',
  );
  expect(await computer.run('ip netns list; [ ! -e lab ]')).toBe('');
});
