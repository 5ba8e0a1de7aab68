// Takes a real node off its machine: its pods and containerd, or its pods in somebody else's containerd, then
// the pod network and the control groups. Works from any state and any number of times.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock } from '../../../../messaging/ports.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';
import { openFiles } from '../../drivers/files/real.ts';
import { removePodNetwork } from '../../drivers/network/real-network.ts';
import { removeCgroup } from '../../drivers/runtime/cgroups.ts';
import { containerdPaths } from '../../drivers/runtime/containerd-config.ts';
import { removeContainerd } from '../../drivers/runtime/containerd-removal.ts';
import { connectCri } from '../../drivers/runtime/cri.ts';
import { systemdCgroups } from '../../drivers/runtime/systemd-cgroups.ts';
import { madeVolumes, openStorage } from '../../drivers/storage/real.ts';
import { freeDevices } from '../../drivers/storage/real-images.ts';
import { openVolumes, removeVolumes } from '../../drivers/volumes/real.ts';
import type { Container } from '../../ports/runtime-types.ts';
import { type KeptPod, readAllKept } from '../pod/kept.ts';
import { LABEL } from '../scope.ts';
import { takeOffVolumes } from '../storage/take-off.ts';

/** What a container gets at most to end by itself when its whole node goes. */
const MOST_GRACE_SECONDS = 5;
/** What a step with a volume may take then. */
const UNMOUNT_MS = 10_000;

export interface RealNodePlace {
  /** The agent's directory, with containerd's and the pod network's below it. */
  readonly directory: string;
  readonly cluster: string;
  readonly node: string;
  readonly bridge: string;
  readonly cgroupRoot: string;
  /** An existing containerd's socket; absent: a private one below `directory`. */
  readonly criSocket?: string;
}

export interface RemovalOptions extends RealNodePlace {
  readonly clock: Clock;
  readonly keepImages?: boolean;
  readonly log?: (line: string) => void;
}

/** The parts of a node's directory. */
export function realNodePaths(directory: string) {
  return {
    containerd: join(directory, 'containerd'),
    cni: join(directory, 'cni'),
    files: join(directory, 'agent'),
    volumes: join(directory, 'volumes'),
    persistent: join(directory, 'persistent'),
    registry: join(directory, 'plugins_registry'),
  };
}

/** Idempotent. What the agent keeps stays, with what persistent volumes hold; containers and addresses go. */
export async function removeRealNode(options: RemovalOptions): Promise<void> {
  const { directory, bridge, cgroupRoot, criSocket, clock, log } = options;
  const paths = realNodePaths(directory);
  await endContainers(options);
  if (criSocket === undefined) {
    await removeContainerd(paths.containerd, { clock, cgroupRoot, log, keepImages: options.keepImages });
    await removePodNetwork({ directory: paths.cni, bridge });
    await removeMounts(options);
    return;
  }
  await removeForeignPods(criSocket, options);
  await removeCgroup(cgroupRoot);
  await systemdCgroups().remove(cgroupRoot);
  await removeMounts(options);
}

/** In good order, as far as that goes; what is left then is mounted no more all the same. */
async function removeMounts({ directory, clock, log }: RemovalOptions): Promise<void> {
  const paths = realNodePaths(directory);
  if (existsSync(paths.volumes) && existsSync(paths.files)) {
    const [files, volumes] = [await openFiles(paths.files), await openVolumes(paths.volumes)];
    const { persistent, registry } = paths;
    const machine = await openStorage({
      directory: persistent,
      registry,
      volumes,
      clock,
      trace: silentTrace,
    });
    await takeOffVolumes({ files, machine, clock, withinMs: UNMOUNT_MS, log });
    machine.close();
  }
  await removeVolumes(paths.volumes);
  await freeDevices(directory);
}

/** The volumes that were made on this machine and hold something, whoever had them. */
export function persistentVolumes(directory: string): string[] {
  return madeVolumes(realNodePaths(directory).persistent);
}

/** Lets what runs end in good order, for a short while. Where no runtime answers, what comes after does it by force. */
async function endContainers(options: RemovalOptions): Promise<void> {
  const { directory, cluster, node, criSocket, clock } = options;
  const runtime = connectCri({
    socket: criSocket ?? containerdPaths(realNodePaths(directory).containerd).socket,
    clock,
  });
  try {
    const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node };
    const containers = await runtime.listContainers({ state: 'running', labels });
    const graceOf = gracesIn(await keptPods(realNodePaths(directory).files));
    const stop = ({ id, labels }: Container) => runtime.stopContainer(id, graceOf(labels[LABEL.podUid]));
    await Promise.allSettled(containers.map(stop));
  } catch {
    // Nobody answers.
  } finally {
    runtime.close();
  }
}

async function keptPods(files: string): Promise<KeptPod[]> {
  return existsSync(files) ? (await readAllKept(await openFiles(files))).kept : [];
}

/** Seconds for the containers of a pod, by its uid: no more than it asks for. Exported for its spec. */
export function gracesIn(kept: readonly Pick<KeptPod, 'pod'>[]): (uid: string | undefined) => number {
  const asked = new Map(
    kept.map(({ pod }) => [pod.metadata.uid, pod.spec?.terminationGracePeriodSeconds] as const),
  );
  return (uid) => Math.min(asked.get(uid) ?? MOST_GRACE_SECONDS, MOST_GRACE_SECONDS);
}

/** Only pods that bear this cluster's and this node's labels. */
async function removeForeignPods(
  socket: string,
  { cluster, node, clock, log }: RemovalOptions,
): Promise<void> {
  const runtime = connectCri({ socket, clock });
  try {
    const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node };
    for (const { id } of await runtime.listPodSandbox({ labels })) {
      await runtime.stopPodSandbox(id);
      await runtime.removePodSandbox(id);
    }
  } catch (error) {
    log?.(`containerd at ${socket} failed to remove the pods: ${(error as Error).message}`);
  } finally {
    runtime.close();
  }
}
