// Removes a real node from its computer: its pods and private containerd (or only its pods, in an existing containerd),
// then the pod network and cgroups. Idempotent, and works from any state.
import { existsSync } from 'node:fs';
import { readCheckpoints } from '../../actors/node/agent/pod/checkpoint.ts';
import {
  REMOVAL_GRACE_SECONDS,
  type ShutdownOptions,
  terminatePods,
} from '../../actors/node/agent/pod/node-shutdown.ts';
import { recordInterruption, saveExits } from '../../actors/node/agent/pod/stopped-pods.ts';
import { LABEL } from '../../actors/node/agent/scope.ts';
import { tearDownVolumes } from '../../actors/node/agent/storage/teardown.ts';
import type { Container, Runtime } from '../../actors/node/ports/runtime.ts';
import { silentTrace } from '../../messaging/system/trace.ts';
import { openFiles } from '../files/real.ts';
import { removePodNetwork } from '../network/real-network.ts';
import { realProber } from '../probes/real.ts';
import { removeCgroup } from '../runtime/cgroups/cgroups.ts';
import { thawPods } from '../runtime/cgroups/freezer.ts';
import { slicePath, systemdCgroups } from '../runtime/cgroups/systemd-cgroups.ts';
import { runningContainerd, terminateContainerd } from '../runtime/containerd/containerd.ts';
import { containerdPaths } from '../runtime/containerd/containerd-config.ts';
import {
  hungContainerd,
  removeContainerd,
  removeSandbox,
  reviveContainerd,
} from '../runtime/containerd/containerd-removal.ts';
import { describeMissedExits, missedExits } from '../runtime/containerd/missed-exits.ts';
import { connectCri } from '../runtime/cri/cri.ts';
import { openStorage } from '../storage/real.ts';
import { detachLoopDevicesBelow } from '../storage/real-images.ts';
import { detachLinkedImages, provisionedVolumes } from '../storage/real-locations.ts';
import { openVolumes, removeVolumes, unmountVolumes } from '../volumes/real.ts';
import { removeDnsProcess } from './dns-process.ts';
import { removeNatsProxyProcess } from './nats-proxy-process.ts';
import { defaultAddress, ipv4Routes } from './real-computer.ts';
import { realNodePaths } from './real-paths.ts';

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

export interface RemovalOptions extends RealNodeLocation, ShutdownOptions {
  readonly nodeIp?: string;
  readonly keepImages?: boolean;
  /** The node will start again: pods get their own grace periods, and keep their exits and their volumes on disk. */
  readonly keepPods?: boolean;
  /** The containers that the caller has terminated with {@link terminateRealPods}. */
  readonly interrupted?: readonly Container[];
}

/** Idempotent. Removes containers and addresses, but keeps the agent's files and the data of persistent volumes. */
export async function removeRealNode(options: RemovalOptions): Promise<void> {
  const { directory, bridge, cgroupRoot, criSocket, clock, log } = options;
  const paths = realNodePaths(directory);
  await terminateHungContainerd(options);
  const maxGraceSeconds = options.keepPods ? undefined : REMOVAL_GRACE_SECONDS;
  const terminated = await terminateRealPods({ maxGraceSeconds, ...options });
  if (options.keepPods) await saveRealExits(options, [...(options.interrupted ?? []), ...terminated]);
  if (criSocket === undefined) {
    await removeContainerd(paths.containerd, { clock, cgroupRoot, log, keepImages: options.keepImages });
    await Promise.all([removeDnsProcess(options), removeNatsProxyProcess(options)]);
    await removePodNetwork({ directory: paths.cni, bridge });
  } else {
    await removePodsFromRuntime(criSocket, options);
    await removeCgroup(cgroupRoot);
    await systemdCgroups().remove(cgroupRoot);
  }
  await removeMounts(options);
}

/**
 * Terminates the private containerd if it is hung, so that {@link terminateRealPods} starts another. An agent would
 * start one too, so a running agent needs `stopAgent`. Resolves to true if containerd was hung.
 */
export async function terminateHungContainerd(
  { directory, cluster, node, criSocket, clock, log }: RemovalOptions,
  stopAgent?: () => Promise<void>,
): Promise<boolean> {
  if (criSocket !== undefined) {
    const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node };
    const missed = await missedExits({ socket: criSocket, clock, labels });
    if (missed.length > 0)
      log?.(`containerd at ${criSocket} ${describeMissedExits(missed)}: restart containerd to end the wait`);
    return false;
  }
  const paths = containerdPaths(realNodePaths(directory).containerd);
  const hung = await hungContainerd(paths, clock);
  if (hung === undefined) return false;
  log?.(`containerd (process ${hung.pid}) ${hung.problem}: restarting it`);
  await stopAgent?.();
  await terminateContainerd(paths, hung.pid, clock);
  return true;
}

/** Unpublishes volumes gracefully where possible, then unmounts whatever remains. */
async function removeMounts({ directory, keepPods, clock, log }: RemovalOptions): Promise<void> {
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
  await (keepPods ? unmountVolumes : removeVolumes)(paths.volumes);
  await detachLoopDevicesBelow(directory);
  await detachLinkedImages(paths.persistent);
}

/** The paths of the volumes that were provisioned on this computer. */
export function persistentVolumes(directory: string): string[] {
  return provisionedVolumes(realNodePaths(directory).persistent);
}

/** Ends the pause of a snapshot whose agent and guard were both killed, under either cgroup driver. */
export async function resumePausedPods(cgroupRoot: string): Promise<void> {
  for (const parent of [cgroupRoot, slicePath(cgroupRoot)]) await thawPods(parent);
}

/** Terminates the running containers, and resolves to them. A failure is only logged. */
export async function terminateRealPods(options: RemovalOptions): Promise<Container[]> {
  const { directory, criSocket, nodeIp, clock, log } = options;
  const paths = realNodePaths(directory);
  const own = containerdPaths(paths.containerd);
  let runtime: Runtime | undefined;
  try {
    await resumePausedPods(options.cgroupRoot);
    if (criSocket === undefined && !(await reviveContainerd(own, options))) return [];
    runtime = connectCri({ socket: criSocket ?? own.socket, clock });
    const files = existsSync(paths.files) ? await openFiles(paths.files) : undefined;
    const checkpoints = files ? (await readCheckpoints(files)).checkpoints : [];
    // On a full disk, the pods must still get their grace periods.
    const beforeTerminating = async (containers: readonly Container[]) =>
      files &&
      recordInterruption(files, containers).catch((error: Error) =>
        log?.(`cannot record which pods are interrupted: ${error.message}`),
      );
    const hostIP = nodeIp ?? defaultAddress(await ipv4Routes());
    const prober = realProber(clock);
    return await terminatePods({ ...options, runtime, checkpoints, beforeTerminating, hostIP, prober });
  } catch (error) {
    log?.(`cannot terminate the pods gracefully: ${(error as Error).message}`);
    return [];
  } finally {
    runtime?.close();
  }
}

/** A failure is only logged, since no container runs twice because of it. */
async function saveRealExits(
  { directory, criSocket, clock, log }: RemovalOptions,
  interrupted: readonly Container[],
): Promise<void> {
  const paths = realNodePaths(directory);
  const own = containerdPaths(paths.containerd);
  if (!existsSync(paths.files) || !existsSync(paths.volumes)) return;
  if (criSocket === undefined && (await runningContainerd(own)) === undefined) return;
  const runtime = connectCri({ socket: criSocket ?? own.socket, clock });
  try {
    const [files, volumes] = [await openFiles(paths.files), await openVolumes(paths.volumes)];
    await saveExits({ files, volumes, runtime, interrupted, trace: silentTrace });
  } catch (error) {
    log?.(`pods that never restart may fail at the next start: ${(error as Error).message}`);
  } finally {
    runtime.close();
  }
}

/** Removes only the pods that have this cluster's and this node's labels. */
async function removePodsFromRuntime(
  socket: string,
  { cluster, node, clock, log }: RemovalOptions,
): Promise<void> {
  const runtime = connectCri({ socket, clock });
  try {
    const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node };
    for (const sandbox of await runtime.listPodSandbox({ labels }))
      await removeSandbox(runtime, sandbox, { clock, log });
  } catch (error) {
    log?.(`containerd at ${socket} failed to remove the pods: ${(error as Error).message}`);
  } finally {
    runtime.close();
  }
}
