// The only machine of a cluster loses power, and boots from its disk or from a file backup that was taken while it ran.
// A boot has its own namespaces and boot ID, and killing its first process is the power cut.
import { mkdtemp, rm } from 'node:fs/promises';
import { removeCgroup } from '../../actors/node/drivers/runtime/cgroups/cgroups.ts';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { type IsolatedMachine, MIRROR, startIsolatedMachine } from '../support/isolated-machine.ts';

jest.setTimeout(240_000);

const container = (script: string, volume: string) => `
  terminationGracePeriodSeconds: 0
  containers:
    - name: main
      image: busybox
      imagePullPolicy: IfNotPresent
      command: [sh, -c, '${script}; exec sleep 900']
      volumeMounts: [{ name: ${volume}, mountPath: /${volume} }, { name: data, mountPath: /data }]
  volumes:
    - { name: ${volume}, emptyDir: {} }
    - { name: data, persistentVolumeClaim: { claimName: data } }`;
const OBJECTS = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
---
apiVersion: v1
kind: Pod
metadata: { name: spool }
spec: ${container('echo started; echo run >>/spool/runs', 'spool')}
---
apiVersion: v1
kind: Pod
metadata: { name: once }
spec:
  restartPolicy: Never ${container('echo run >>/data/runs', 'scratch')}`;

let disk: string;
let machine: IsolatedMachine | undefined;

const troupe = (args: string) => `troupe ${args} --context-file ${disk}/state/context.json`;
const up = () =>
  `troupe up --detach --wait 200s --directory ${disk}/state --registry-mirror _default=${MIRROR}`;

async function boot(): Promise<IsolatedMachine> {
  await machine?.remove();
  machine = await startIsolatedMachine();
  await machine.run(`cat /proc/sys/kernel/random/uuid >boot_id
    mount --bind boot_id /proc/sys/kernel/random/boot_id`);
  return machine;
}

/** Waits until `spool` has had this many runs, and checks what a reboot must keep. */
async function expectSameNode({ run, eventually }: IsolatedMachine, runs: number): Promise<void> {
  await eventually(`[ $(${troupe('exec spool')} -- cat /spool/runs | wc -l) = ${runs} ]`);
  await eventually(`${troupe('get pod spool')} | grep -E '1/1 +Running +${runs - 1} '`);
  const { items } = JSON.parse(await run(troupe('get pods -o json')));
  expect(items).toMatchObject([
    { metadata: { name: 'once' }, status: { phase: 'Failed' } },
    { metadata: { name: 'spool' }, status: { containerStatuses: [{ restartCount: runs - 1 }] } },
  ]);
  expect(await run(troupe('logs --previous spool'))).toBe('started');
  expect(await run(`cat ${disk}/state/node/persistent/local-path/*/runs`)).toBe('run');
  expect(await run(troupe('get events'))).not.toContain('NodeNameConflict');
}

beforeAll(async () => {
  disk = await mkdtemp('/tmp/troupe-reboot-');
  const { run, eventually } = await boot();
  await run(up());
  await run(troupe('apply -f -'), OBJECTS);
  await eventually(`${troupe('exec spool')} -- cat /spool/runs /data/runs`);
  // A file that vanishes during the copy is an error of cp.
  await run(`cp -a ${disk}/state ${disk}/backup || true`);
});

afterAll(async () => {
  await machine?.attempt(`troupe down --yes --directory ${disk}/state`);
  await machine?.remove();
  await removeCgroup(nodeResourceNames(`${disk}/state`).cgroupRoot);
  await rm(disk, { recursive: true, force: true });
});

test('after a power cut, the machine is the same node with the same pods', async () => {
  const booted = await boot();
  await booted.run(up());
  await expectSameNode(booted, 2);
});

test('a file backup with a torn database names the file, and starts after the advised remedy', async () => {
  const booted = await boot();
  const { run, attempt, eventually } = booted;
  const database = `${disk}/state/node/containerd/root/io.containerd.metadata.v1.bolt/meta.db`;
  await run(`rm -rf ${disk}/state; mv ${disk}/backup ${disk}/state
    dd if=/dev/zero of=${database} bs=4096 seek=2 count=$(($(stat -c %s ${database}) / 4096 - 2)) conv=notrunc`);
  const { stderr } = await attempt(up());
  expect(stderr).toContain(`${database} is damaged`);
  await run(/rm -rf \S+ \S+(?=")/.exec(stderr)![0]);
  await run(up());
  await expectSameNode(booted, 2);

  // The backup has the contents of what was mounted: of the claim, and of the tokens that were in memory.
  await run(troupe('delete pod spool once'));
  const volumes = `${disk}/state/node/volumes`;
  await eventually(`[ -z "$(ls ${volumes}/claims)" ]`);
  expect(await run(`cat ${volumes}/copies/*/runs`)).toBe('run\nrun');
  expect(await run(`unshare --mount sh -c 'umount -l ${volumes}/memory; ls ${volumes}/memory'`)).toBe('');
});
