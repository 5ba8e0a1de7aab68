// Removes a real node from its computer: its pods and private containerd (or only its pods, in an existing containerd),
// then the pod network and cgroups. Idempotent, and works from any state.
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
import { openStorage, provisionedVolumes } from '../../drivers/storage/real.ts';
import { detachLoopDevicesBelow } from '../../drivers/storage/real-images.ts';
import { openVolumes, removeVolumes } from '../../drivers/volumes/real.ts';
import type { Container } from '../../ports/runtime-types.ts';
import { type PodCheckpoint, readCheckpoints } from '../pod/checkpoint.ts';
import { LABEL } from '../scope.ts';
import { tearDownVolumes } from '../storage/teardown.ts';

/** Maximum grace period of a container when its node is removed. */
const MAX_GRACE_SECONDS = 5;
/** Timeout of each volume operation during removal. */
const UNMOUNT_MS = 10_000;

export interface RealNodeLocation {
  /** The agent's directory. It contains those of containerd and the pod network. */
  readonly directory: string;
  readonly cluster: string;
  readonly node: string;
  readonly bridge: string;
  readonly cgroupRoot: string;
  /** The socket of an existing containerd. If absent, a private containerd runs in `directory`. */
  readonly criSocket?: string;
}

export interface RemovalOptions extends RealNodeLocation {
  readonly clock: Clock;
  readonly keepImages?: boolean;
  readonly log?: (line: string) => void;
}

/** The subdirectories of a node's directory. */
export function realNodePaths(directory: string) {
  return {
    containerd: join(directory, 'containerd'),
    cni: join(directory, 'cni'),
    files: join(directory, 'agent'),
    volumes: join(directory, 'volumes'),
    persistent: join(directory, 'persistent'),
    registry: join(directory, 'plugins_registry'),
    kubelet: {
      seccomp: join(directory, 'agent/seccomp'),
      podLogs: join(directory, 'agent/logs'),
      containerLogs: join(directory, 'agent/log-links'),
    },
  };
}

/** Idempotent. Removes containers and addresses, but keeps the agent's files and the data of persistent volumes. */
export async function removeRealNode(options: RemovalOptions): Promise<void> {
  const { directory, bridge, cgroupRoot, criSocket, clock, log } = options;
  const paths = realNodePaths(directory);
  await stopContainers(options);
  if (criSocket === undefined) {
    await removeContainerd(paths.containerd, { clock, cgroupRoot, log, keepImages: options.keepImages });
    await removePodNetwork({ directory: paths.cni, bridge });
    await removeMounts(options);
    return;
  }
  await removePodsFromRuntime(criSocket, options);
  await removeCgroup(cgroupRoot);
  await systemdCgroups().remove(cgroupRoot);
  await removeMounts(options);
}

/** Unpublishes volumes gracefully where possible, then unmounts whatever remains. */
async function removeMounts({ directory, clock, log }: RemovalOptions): Promise<void> {
  const paths = realNodePaths(directory);
  if (existsSync(paths.volumes) && existsSync(paths.files)) {
    const [files, volumes] = [await openFiles(paths.files), await openVolumes(paths.volumes)];
    const { persistent, registry } = paths;
    const driver = await openStorage({
      directory: persistent,
      registry,
      volumes,
      clock,
      trace: silentTrace,
    });
    await tearDownVolumes({ files, driver, clock, withinMs: UNMOUNT_MS, log });
    driver.close();
  }
  await removeVolumes(paths.volumes);
  await detachLoopDevicesBelow(directory);
}

/** The non-empty volumes that were provisioned on this computer. */
export function persistentVolumes(directory: string): string[] {
  return provisionedVolumes(realNodePaths(directory).persistent);
}

/** Stops running containers with a short grace period. If the runtime is unavailable, later steps kill them. */
async function stopContainers(options: RemovalOptions): Promise<void> {
  const { directory, cluster, node, criSocket, clock } = options;
  const runtime = connectCri({
    socket: criSocket ?? containerdPaths(realNodePaths(directory).containerd).socket,
    clock,
  });
  try {
    const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node };
    const containers = await runtime.listContainers({ state: 'running', labels });
    const graceOf = gracePeriodLookup(await loadCheckpoints(realNodePaths(directory).files));
    const stop = ({ id, labels }: Container) => runtime.stopContainer(id, graceOf(labels[LABEL.podUid]));
    await Promise.allSettled(containers.map(stop));
  } catch {
    // The runtime is unavailable.
  } finally {
    runtime.close();
  }
}

async function loadCheckpoints(files: string): Promise<PodCheckpoint[]> {
  return existsSync(files) ? (await readCheckpoints(await openFiles(files))).checkpoints : [];
}

/** The grace period in seconds by pod UID, capped at the pod's own. Exported for its spec. */
export function gracePeriodLookup(
  checkpoints: readonly Pick<PodCheckpoint, 'pod'>[],
): (uid: string | undefined) => number {
  const requested = new Map(
    checkpoints.map(({ pod }) => [pod.metadata.uid, pod.spec?.terminationGracePeriodSeconds] as const),
  );
  return (uid) => Math.min(requested.get(uid) ?? MAX_GRACE_SECONDS, MAX_GRACE_SECONDS);
}

/** Removes only the pods that have this cluster's and this node's labels. */
async function removePodsFromRuntime(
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
