// Finds the target of a stream (pod, running container or sandbox) with kubelet's error messages, and detects when the
// target is gone.
import { TroupeError } from '../../../../schemas/errors.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import type { PodWorker } from '../pod/worker.ts';

export interface PodTarget {
  /** If empty, the pod is matched by name. */
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
}

/** Errors: `NOT_FOUND`. */
export function findPod(podWorkers: PodWorkers, { uid, namespace, name }: PodTarget): PodWorker {
  for (const worker of podWorkers.workers()) {
    const { metadata } = worker.pod;
    const isNamed = metadata.name === name && (metadata.namespace ?? 'default') === namespace;
    if (uid ? worker.uid === uid : isNamed) return worker;
  }
  throw new TroupeError('NOT_FOUND', `pods "${name}" not found`);
}

/** The ID of the running container. Errors: `NOT_FOUND`. */
export function requireContainerId(worker: PodWorker, container: string): string {
  const id = worker.runningContainerId(container);
  if (id === undefined) throw new TroupeError('NOT_FOUND', `container not found ("${container}")`);
  return id;
}

/** The ID of the pod's sandbox. Errors: `BAD_REQUEST` if it has none. */
export function sandboxId(worker: PodWorker): string {
  const id = worker.state.context.sandbox?.id;
  if (id !== undefined && worker.isActive) return id;
  throw new TroupeError(
    'BAD_REQUEST',
    `unable to forward port because pod is not running. Current status=${worker.status().phase ?? 'Pending'}`,
  );
}

/** Why the container is no longer running, or undefined if it still is. */
export function containerEndReason(worker: PodWorker, container: string, id: string): string | undefined {
  if (worker.runningContainerId(container) === id) return undefined;
  return (
    podEndReason(worker) ?? `container "${container}" of pod "${worker.pod.metadata.name}" has terminated`
  );
}

/** Why the sandbox is gone, or undefined if it still exists. */
export function sandboxEndReason(worker: PodWorker, id: string): string | undefined {
  if (worker.isActive && worker.state.context.sandbox?.id === id) return undefined;
  return podEndReason(worker) ?? `the network of pod "${worker.pod.metadata.name}" was torn down`;
}

function podEndReason(worker: PodWorker): string | undefined {
  const isDeleted = worker.checkpoint.graceSeconds !== undefined || worker.isGone;
  return isDeleted ? `pod "${worker.pod.metadata.name}" was deleted` : undefined;
}
