// Enforces ephemeral storage limits, which cover writable layers, logs and emptyDirs. A pod that exceeds its limits is
// evicted with kubelet's message. Nothing is measured while no pod has such limits.

import { backgroundOf } from '../../../../messaging/background-clock.ts';
import { containersOf } from '../../../../schemas/pod/containers.ts';
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import { limitOf } from '../../../../schemas/pod/resource-amounts.ts';
import { addQuantities } from '../../../../schemas/quantity.ts';
import type { Files } from '../../ports/computer.ts';
import type { ContainerStats } from '../../ports/runtime.ts';
import { evict, isPodTerminating } from '../pod/eviction.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import { logFolderOf } from '../pod/sandbox.ts';
import type { PodWorker } from '../pod/worker.ts';
import { LABEL, type NodeScope } from '../scope.ts';

const STORAGE = 'ephemeral-storage';

export class EphemeralStorageMonitor {
  private readonly node: NodeScope;
  private readonly podWorkers: PodWorkers;

  constructor(node: NodeScope, podWorkers: PodWorkers) {
    this.node = node;
    this.podWorkers = podWorkers;
  }

  /** Checks every `storageCheckMs` until the agent stops. */
  async run(): Promise<void> {
    const { clock, limits, signal } = this.node;
    while (!signal.aborted) {
      await backgroundOf(clock).sleep(limits.storageCheckMs, signal);
      if (signal.aborted) return;
      await this.check().catch((error: unknown) => this.failed(error));
    }
  }

  async check(): Promise<void> {
    const limited = [...this.podWorkers.workers()].filter(isWatched);
    if (limited.length === 0) return;
    const { runtime, cluster, node } = this.node;
    const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node };
    const stats = await runtime.call((one) => one.listContainerStats({ labels }));
    for (const worker of limited) {
      // A pod that cannot be measured must not prevent checking the others.
      await this.checkPod(worker, stats).catch((error: unknown) => this.failed(error, worker.uid));
    }
  }

  private async checkPod(worker: PodWorker, stats: readonly ContainerStats[]): Promise<void> {
    const used = await containerDiskUsage(this.node.files, worker, stats);
    const volumes = await worker.volumes.usage();
    const volumeBytes = volumes.reduce((sum, { usedBytes }) => sum + usedBytes, 0);
    const problem = storageLimitViolation(worker.pod.spec!, used, volumeBytes);
    if (problem !== undefined) evict(worker, problem);
  }

  private failed(error: unknown, pod?: string): void {
    const { signal, trace } = this.node;
    if (!signal.aborted)
      trace.log('warn', 'failed to measure local storage usage', { pod, error: String(error) });
  }
}

/** The bytes in each container's writable layer and logs, by container name. */
export async function containerDiskUsage(
  files: Files,
  worker: PodWorker,
  stats: readonly ContainerStats[],
): Promise<ReadonlyMap<string, number>> {
  const used = new Map<string, number>();
  for (const { labels, writableBytes } of stats) {
    const name = labels[LABEL.container];
    if (labels[LABEL.podUid] !== worker.uid || name === undefined) continue;
    used.set(name, (used.get(name) ?? 0) + writableBytes);
  }
  for (const { name } of worker.containers) {
    const folder = `${logFolderOf(worker.pod)}/${name}`;
    for (const file of await files.list(folder)) {
      const sizeBytes = (await files.sizeBytes(`${folder}/${file}`)) ?? 0;
      used.set(name, (used.get(name) ?? 0) + sizeBytes);
    }
  }
  return used;
}

/** The eviction message if the pod exceeds a limit, and otherwise undefined. */
export function storageLimitViolation(
  spec: PodSpec,
  used: ReadonlyMap<string, number>,
  volumeBytes: number,
): string | undefined {
  const total = [...used.values()].reduce((sum, bytes) => sum + bytes, volumeBytes);
  const limits = spec.containers.map(({ resources }) => resources?.limits?.[STORAGE]);
  const all = limits.filter((one) => one !== undefined);
  const totalLimit = spec.containers.reduce((sum, container) => sum + limitOf(container, STORAGE), 0);
  if (all.length > 0 && totalLimit > 0 && total > totalLimit) {
    return `Pod ephemeral local storage usage exceeds the total limit of containers ${addQuantities(...all)}.`;
  }
  for (const container of containersOf(spec)) {
    const limit = limitOf(container, STORAGE);
    if (limit === 0 || (used.get(container.name) ?? 0) <= limit) continue;
    const text = container.resources!.limits![STORAGE];
    return `Container ${container.name} exceeded its local ephemeral storage limit "${text}".`;
  }
  return undefined;
}

/** Whether the pod has storage limits and is not terminating. */
function isWatched(worker: PodWorker): boolean {
  return !isPodTerminating(worker) && containersOf(worker.pod.spec).some((one) => limitOf(one, STORAGE) > 0);
}
