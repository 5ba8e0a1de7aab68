// A real node for faults. It has its own mount namespace, so that a hung mount affects no other spec.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { runProgram } from '../../../messaging/system/programs.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { linkContainerd2 } from '../containerd-2.ts';
import { waitLimit } from '../load.ts';
import { type RealCluster, startRealCluster, until } from '../real-cluster.ts';
import { type FaultyRegistry, startFaultyRegistry } from './registry.ts';
import { wrapPrograms } from './wrappers.ts';

export const WITHIN = waitLimit(60_000);

export function isReady({
  status,
}: {
  status?: { conditions?: readonly { type: string; status: string }[] };
}): boolean {
  return status?.conditions?.some((one) => one.type === 'Ready' && one.status === 'True') ?? false;
}

/** A pod whose container `main` runs a shell script in busybox. */
export function shellPod(
  name: string,
  script: string,
  container: object = {},
  spec: object = {},
): KubeObject {
  const main = {
    name: 'main',
    image: 'busybox',
    imagePullPolicy: 'IfNotPresent',
    command: ['sh', '-c', script],
  };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', labels: { app: name } },
    spec: { terminationGracePeriodSeconds: 1, containers: [{ ...main, ...container }], ...spec },
  } as KubeObject;
}

/** Groups of faults receive it before `start`, so they use its fields only inside their tests. */
export class BadDayNode {
  cluster!: RealCluster;
  registry!: FaultyRegistry;
  /** A directory for the tests' files. It comes first on the node's PATH. */
  scratch!: string;
  /** The command that runs a program in the node's mount namespace. */
  enter: readonly string[] = [];
  private closeNamespace: (() => void) | undefined;

  async start(containerdMajor: number): Promise<void> {
    this.scratch = await mkdtemp('/tmp/troupe-bad-day-');
    if (containerdMajor === 2) await linkContainerd2(this.scratch);
    await wrapPrograms(this.scratch);
    const script = 'mount --make-rshared /; echo ready; exec cat';
    const holder = spawn('unshare', ['--mount', '--propagation', 'slave', 'sh', '-ec', script]);
    this.closeNamespace = () => holder.stdin.end();
    await once(holder.stdout, 'data');
    this.enter = ['nsenter', '-t', String(holder.pid), '-m', '--'];
    this.registry = await startFaultyRegistry();
    this.cluster = await startRealCluster({
      runtime: 'containerd',
      launcher: this.enter,
      mirror: this.registry,
      env: { PATH: `${this.scratch}:${process.env.PATH}` },
    });
  }

  /** Runs a shell script in the node's mount namespace, and returns its output. Throws if it fails. */
  async run(script: string): Promise<string> {
    const [program, ...args] = [...this.enter, 'sh', '-ec', script];
    const { exitCode, stdout, stderr } = await runProgram(program!, args, undefined, WITHIN.withinMs);
    if (exitCode !== 0) throw new Error(`${script}\nexited with ${exitCode}:\n${stdout}${stderr}`);
    return stdout.trim();
  }

  /** Creates a pod, and waits until it is Ready. */
  async startPod(pod: KubeObject): Promise<Pod> {
    await this.cluster.client.create(pod);
    return this.cluster.client.pod(pod.metadata.name).until(isReady, WITHIN);
  }

  /** Deletes pods, and waits until the node has stopped them. */
  async deletePods(...names: string[]): Promise<void> {
    for (const name of names) await this.cluster.client.pod(name).delete();
    for (const name of names) await this.cluster.client.pod(name).untilGone(WITHIN);
  }

  /** The Events of a pod, as `Reason: message`. */
  async events(name: string): Promise<string[]> {
    const { items } = await this.cluster.client.resource('events').list();
    return (items as any[])
      .filter(({ involvedObject }) => involvedObject.name === name)
      .map(({ reason, message }) => `${reason}: ${message}`);
  }

  untilEvent(name: string, pattern: RegExp, idleMs = 60_000): Promise<string> {
    const find = async () => (await this.events(name)).find((line) => pattern.test(line));
    return until(`${name} has the Event ${pattern}`, find, idleMs);
  }

  /** Resolves to a description of each leftover. */
  async remove(): Promise<string[]> {
    try {
      return (await this.cluster?.remove()) ?? [];
    } finally {
      this.closeNamespace?.();
      await rm(this.scratch, { recursive: true, force: true });
    }
  }
}
