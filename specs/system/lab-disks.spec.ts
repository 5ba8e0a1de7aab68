// The disks of a lab's nodes, as pods see them. n1 also runs the only host and nats-server, so every fault of n1 shows
// that the control plane comes through it.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { killMachine } from '../../lab/machines/lab.ts';
import { setDiskFaults, shutDownDisk } from '../../lab/machines/node-disk.ts';
import { registryUrl } from '../../lab/machines/plan.ts';
import { initPidOf } from '../../lab/machines/power.ts';
import { runChecked } from '../../lab/machines/tools.ts';
import { writeOciArchive } from '../../lab/registry/image.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { podWithClaims } from '../support/claim-pods.ts';
import { labLeftovers, type SpecLab, startLab } from '../support/lab.ts';
import { busybox, troupe, until } from '../support/real-cluster.ts';
import { claim, storageClass } from '../support/storage-world.ts';

jest.setTimeout(600_000);
const scratch = mkdtempSync('/tmp/tlab-');
const second = ['--name', `plain${process.pid}`, '--directory', join(scratch, 'lab')];
let lab: SpecLab;

const folder = (machine: string) => join(lab.plan.directory, machine);
/** Repeats the script until it succeeds. */
const inPod = (pod: string, script: string) =>
  until(`${pod}: ${script}`, () => lab.inPod(pod, 'sh', '-ec', script).catch(() => undefined), 90_000);
const disksSeenBy = (machine: string) =>
  readFileSync(`/proc/${initPidOf(machine)}/mounts`, 'utf8').match(/\S+\/n\d\/(node|disk\/system)(?= ext4)/g);

/** Each request to port 7000 writes a new file, and gets the outcome. An exec needs the disk itself. */
const WRITER = `exec nc -ll -p 7000 -e sh -c 'cp /etc/hosts /data/$HOSTNAME/$$ 2>&1 && echo written'`;

async function createPod(name: string, node: string, claims: Record<string, object>, image = 'busybox') {
  const objects = Object.entries(claims).map(([one, spec]) => claim(one, '16Mi', spec));
  const pod: any = podWithClaims(name, objects, WRITER);
  pod.spec.containers[0].image = image;
  pod.spec.volumes.push(
    { name: 'empty', emptyDir: {} },
    { name: 'host', hostPath: { path: join(scratch, name), type: 'DirectoryOrCreate' } },
  );
  for (const one of ['empty', 'host'])
    pod.spec.containers[0].volumeMounts.push({ name: one, mountPath: `/${one}` });
  pod.spec.restartPolicy = 'Always';
  pod.spec.priorityClassName = 'system-node-critical';
  pod.spec.nodeSelector = { 'kubernetes.io/hostname': node };
  for (const object of [...objects, pod]) await lab.client.create(object);
}

async function cutN2(): Promise<void> {
  await killMachine(lab.plan, lab.plan.machines[1]!, { clock: systemClock() });
  await lab.lab('heal');
}

beforeAll(async () => {
  lab = await startLab('--nodes', '2', '--shared');
});

afterAll(async () => {
  await troupe(['lab', 'down', ...second]);
  await lab?.remove();
  rmSync(scratch, { recursive: true });
});

test('a node runs an image that was imported between its start and a power cut', async () => {
  const archive = join(scratch, 'image.tar');
  await writeOciArchive(await buildBusybox(join(scratch, 'build')), 'docker.io/library/own:1', archive);
  expect(await lab.troupe('image', 'import', archive)).toMatchObject({ code: 0 });
  expect((await lab.lab('kill', 'n2')).stderr).toBe('');
  await lab.lab('start', 'n2');
  await lab.client.create(
    storageClass('loop', { provisioner: 'troupe.dev/loop', volumeBindingMode: 'WaitForFirstConsumer' }),
  );
  const loop = { storageClassName: 'loop' };
  await createPod('a', 'n1', { a: {} });
  await createPod('b', 'n2', { b: loop, raw: { ...loop, volumeMode: 'Block' } }, 'own:1');
  expect([await inPod('a', 'hostname'), await inPod('b', 'hostname')]).toEqual(['a', 'b']);
});

test('a power cut of all machines keeps only synced data, also while the computer has a file open', async () => {
  await using _held = await open(join(folder('n1'), 'node/containerd/config.toml'));
  const write =
    'cd /data/$HOSTNAME; echo synced | tee f1 > f2; sync f1 f2 .; echo new > f3; echo edited 1<> f2';
  await Promise.all(['a', 'b'].map((pod) => inPod(pod, write)));
  await lab.lab('kill', 'n1', 'n2');
  await lab.lab('heal');
  for (const pod of ['a', 'b']) expect(await inPod(pod, 'cat /data/$HOSTNAME/f?')).toBe('synced\nsynced');
});

test('a container that exits before a power cut syncs no volume of its node', async () => {
  const each = (script: string) =>
    inPod('b', `for at in /data/b /empty /host /root; do cd $at; ${script}; done`);
  await each('echo synced > g; sync g .; echo edited 1<> g');
  await lab.client.create(busybox('job', ['true'], { restartPolicy: 'Never', nodeName: 'n2' }));
  await until(
    'the container exits',
    async () => (await lab.client.get('pods', 'job')).status?.phase === 'Succeeded' || undefined,
  );
  await lab.lab('kill', 'n2');
  await lab.lab('heal');
  expect(await each('echo $at $(cat g 2> /dev/null)')).toBe(
    '/data/b synced\n/empty synced\n/host edited\n/root',
  );
});

test('a power cut undoes a rename that was not synced, and keeps the log', async () => {
  await inPod('b', 'echo last words > /proc/1/fd/1; touch /empty/old');
  const [file] = (await runChecked('find', [join(folder('n2'), 'node/volumes'), '-name', 'old'])).split('\n');
  // ext4 commits the rename by itself after five seconds, so no command is started for the cut.
  await runChecked('sh', ['-c', 'sync -f "$0" && mv "$0" "$0.renamed"', file!]);
  await cutN2();
  expect(await inPod('b', 'ls /empty/old*')).toBe('/empty/old');
  expect(await runChecked('grep', ['-r', 'words', join(folder('n2'), 'node/agent/logs')])).toContain(
    'last words',
  );
});

test('a pod whose volumes were created just before a power cut starts again', async () => {
  await runChecked('sync', ['-f', join(folder('n2'), 'node')]);
  await createPod('new', 'n2', { new: {} });
  await until(
    'the pod runs',
    async () => (await lab.client.get('pods', 'new')).status?.phase === 'Running' || undefined,
  );
  await cutN2();
  expect(await inPod('new', 'stat -c %a /data/new /empty')).toBe('777\n777');
});

test('lab up --image changes nothing while a node is off, and waits for one that boots', async () => {
  const up = [
    'lab',
    'up',
    '--image',
    join(scratch, 'image.tar'),
    '--name',
    lab.name,
    '--directory',
    lab.plan.directory,
  ];
  const isServed = async () => (await fetch(`${registryUrl(lab.plan)}/v2/library/own/tags/list`)).ok;
  await lab.lab('kill', 'n2');
  const refused = { ...(await troupe(up)), isServed: await isServed() };
  await lab.lab('heal');
  expect(refused).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('n2: run troupe lab heal'),
    isServed: false,
  });
  expect(await troupe(up)).toMatchObject({ code: 0 });
  expect(await isServed()).toBe(true);
});

test('a pod cannot write to a full disk, and waits for a stalled one, while the control plane writes', async () => {
  const address = await inPod('a', 'hostname -i');
  const write = () => inPod('b', `sleep 3 | timeout 3 nc ${address} 7000 || true`);
  const untilOutcome = (text: string) => until(text, async () => (await write()).includes(text) || undefined);
  const store = (name: string) =>
    lab.client.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } });
  await untilOutcome('written');
  await setDiskFaults(folder('n1'), { isStalled: true });
  expect(await write()).toBe('');
  await store('stalled');
  expect((await lab.lab('pause', 'n1')).stdout).toMatch(/paused +disk is stalled/);
  await lab.lab('heal');
  await setDiskFaults(folder('n1'), { isFull: true });
  await untilOutcome('No space left on device');
  await store('full');
  await lab.lab('heal');
  await untilOutcome('written');
});

test('a peer does not hear a power cut, and a node that boots with a full disk returns once it is healed', async () => {
  await inPod('b', 'setsid nc -l -p 7001 -e sleep 600 > /dev/null 2>&1 &');
  const connect = `setsid nc ${await inPod('b', 'hostname -i')} 7001 -e sleep 600 > /dev/null 2>&1 &`;
  await inPod('a', `${connect} netstat -tn | grep ':7001 *ESTABLISHED'`);
  await lab.lab('disk', 'n2', '--full');
  await setDiskFaults(folder('n2'), { isStalled: true });
  expect(await lab.lab('kill', 'n2')).toMatchObject({
    stdout: expect.stringMatching(/off +disk is full, disk is stalled/),
    stderr: expect.stringContaining('loses no data, because its disk was synced when it stalled'),
  });
  expect(await inPod('a', 'netstat -tn')).toMatch(/:7001 +ESTABLISHED/);
  await setDiskFaults(folder('n2'), { isStalled: false });
  await lab.lab('start', 'n2');
  expect((await lab.on('n2', 'mkdir', `${folder('n2')}/node/new`)).stderr).toContain('No space left');
  await until(
    'the agent fails',
    () =>
      /ENOSPC|no space left/i.exec(readFileSync(join(folder('n2'), 'logs/node.log'), 'utf8')) ?? undefined,
  );
  await lab.lab('heal');
  expect(await inPod('b', 'cat /data/b/f1')).toBe('synced');
});

test('nodes cannot together fill the disk that holds their lab', async () => {
  const small = join(scratch, 'small');
  const flags = ['--name', `small${process.pid}`, '--directory', join(small, 'lab')];
  const fileOn = (node: string, name: string) => join(small, 'lab', node, 'node', name);
  const write = () => runChecked('cp', ['/etc/hosts', fileOn('n2', 'file')]).then(() => 'written', String);
  const untilOutcome = (text: string) => until(text, async () => (await write()).includes(text) || undefined);
  mkdirSync(small);
  await runChecked('mount', ['-t', 'tmpfs', '-o', 'size=4G', 'tmpfs', small]);
  try {
    expect(await troupe(['lab', 'up', '--nodes', '2', '--image', 'busybox', ...flags])).toMatchObject({
      code: 0,
    });
    for (const node of ['n1', 'n2']) await runChecked('fallocate', ['--length', '2G', fileOn(node, 'large')]);
    await untilOutcome('No space left');
    await troupe(['lab', 'disk', 'n2', '--full', ...flags]);
    expect((await troupe(['lab', 'heal', ...flags])).stdout).toMatch(/^n2 .*disk is full/m);
    expect(await write()).toContain('No space left');
    rmSync(fileOn('n1', 'large'));
    await untilOutcome('written');
  } finally {
    await troupe(['lab', 'down', ...flags]);
    await runChecked('umount', ['--lazy', small]);
  }
});

test('a lab starts without loop devices, and no machine inherits the disk of another', async () => {
  writeFileSync(join(scratch, 'losetup'), '#!/bin/sh\necho no loop device >&2; exit 1\n', { mode: 0o755 });
  const up = ['lab', 'up', '--nodes', '1', '--image', 'busybox', ...second];
  expect(await troupe(up, () => {}, { PATH: `${scratch}:${process.env.PATH}` })).toMatchObject({ code: 0 });
  expect(disksSeenBy(join(scratch, 'lab/n1'))).toBeNull();
  expect(disksSeenBy(folder('n2'))).toEqual([`${folder('n2')}/node`, `${folder('n2')}/disk/system`]);
  expect(await troupe(['lab', 'disk', 'n1', '--full', ...second])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('the disk of n1 cannot be full, because it has no disk image'),
  });
  expect(await troupe(['lab', 'kill', 'n1', ...second])).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^Warning: a power cut of n1 loses no data.*no loop device/),
  });
});

test('down removes disks that are stalled or shut down, beside a second lab', async () => {
  await setDiskFaults(folder('n1'), { isStalled: true });
  const waiting = lab.on('n1', 'mkdir', `${folder('n1')}/node/waiting`);
  await shutDownDisk(folder('n2'));
  await lab.lab('down');
  expect((await waiting).exitCode).not.toBe(0);
  expect(await labLeftovers(lab.name, lab.plan.directory, [])).toEqual([]);
  await until(
    'the loop devices are free',
    async () => !(await runChecked('losetup', [])).includes(lab.plan.directory) || undefined,
  );
  expect((await troupe(['lab', 'status', ...second])).stdout).toMatch(/^h1 .* on /m);
});
