// The pods `spool` and `once`, which show whether a machine is the same node after a power cut.
import type { IsolatedMachine } from './isolated-machine.ts';

type Shell = Pick<IsolatedMachine, 'run' | 'eventually'>;

export interface NodeAccess {
  /** The command line of `troupe` or kubectl with these arguments. */
  command(args: string): string;
  /** A script that prints the file `runs` of the claim, from the node's disk. */
  readonly readClaim: string;
}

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

export async function startPods({ run, eventually }: Shell, { command }: NodeAccess): Promise<void> {
  await run(command('apply -f -'), OBJECTS);
  await eventually(`${command('exec spool')} -- cat /spool/runs /data/runs`);
}

/** Waits until `spool` has had this many runs, and checks what a reboot must keep. */
export async function expectSameNode(
  { run, eventually }: Shell,
  runs: number,
  { command, readClaim }: NodeAccess,
): Promise<void> {
  await eventually(`[ $(${command('exec spool')} -- cat /spool/runs | wc -l) = ${runs} ]`);
  await eventually(`${command('get pod spool')} | grep -E '1/1 +Running +${runs - 1} '`);
  const { items } = JSON.parse(await run(command('get pods -o json')));
  expect(items).toMatchObject([
    { metadata: { name: 'once' }, status: { phase: 'Failed' } },
    { metadata: { name: 'spool' }, status: { containerStatuses: [{ restartCount: runs - 1 }] } },
  ]);
  expect(await run(command('logs --previous spool'))).toBe('started');
  expect(await run(readClaim)).toBe('run');
  expect(await run(command('get events'))).not.toContain('NodeNameConflict');
}
