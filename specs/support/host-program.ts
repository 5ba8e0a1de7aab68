// Runs a program of this machine in a pod, without an image of its own.
import { realpathSync } from 'node:fs';
import type { Pod } from '../../schemas/pod/kind.ts';
import { busybox } from './real-cluster.ts';

/** A busybox pod with the program at `/program`, and the machine's libraries. */
export function podWithProgram(name: string, program: string, command: readonly string[], more: object): Pod {
  const paths = Object.entries({ program, lib: '/lib', lib64: '/lib64' });
  const volumes = paths.map(([name, path]) => ({ name, hostPath: { path: realpathSync(path) } }));
  const pod = busybox(name, command, { ...more, volumes }) as Pod;
  pod.spec!.containers[0]!.volumeMounts = paths.map(([name]) => ({
    name,
    mountPath: `/${name}`,
    readOnly: true,
  }));
  return pod;
}
