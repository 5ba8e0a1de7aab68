// The only machine of a cluster, with the pods `spool` and `once`, which can be booted again. A boot has its own
// namespaces and boot ID, and killing its first process is the power cut.
import { mkdtemp, rm } from 'node:fs/promises';
import { removeCgroup } from '../../actors/node/drivers/runtime/cgroups/cgroups.ts';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { type IsolatedMachine, MIRROR, startIsolatedMachine } from './isolated-machine.ts';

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

/** What outlasts a boot. The state directory is `state` in it. */
export let disk: string;
let machine: IsolatedMachine | undefined;

export const troupe = (args: string) => `troupe ${args} --context-file ${disk}/state/context.json`;
export const up = () =>
  `troupe up --detach --wait 200s --directory ${disk}/state --registry-mirror _default=${MIRROR}`;

export async function boot(): Promise<IsolatedMachine> {
  await machine?.remove();
  machine = await startIsolatedMachine();
  await machine.run(`cat /proc/sys/kernel/random/uuid >boot_id
    mount --bind boot_id /proc/sys/kernel/random/boot_id`);
  return machine;
}

/** Waits until `spool` has had this many runs, and checks what a reboot must keep. */
export async function expectSameNode({ run, eventually }: IsolatedMachine, runs: number): Promise<void> {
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

export async function createMachine(): Promise<IsolatedMachine> {
  disk = await mkdtemp('/tmp/troupe-reboot-');
  const first = await boot();
  await first.run(up());
  await first.run(troupe('apply -f -'), OBJECTS);
  await first.eventually(`${troupe('exec spool')} -- cat /spool/runs /data/runs`);
  return first;
}

export async function removeMachine(): Promise<void> {
  await machine?.attempt(`troupe down --yes --directory ${disk}/state`);
  await machine?.remove();
  await removeCgroup(nodeResourceNames(`${disk}/state`).cgroupRoot);
  await rm(disk, { recursive: true, force: true });
}
