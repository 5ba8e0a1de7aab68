// The pods of a computer whose node name another one holds. Their containers stop, since the holder runs these pods
// now. Their files stay for as long as they may be the only copy, because this computer can get the name back.

import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Container } from '../../ports/runtime.ts';
import type { AgentClient } from '../api/agent-client.ts';
import { terminatePods } from '../pod/node-shutdown.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import type { NodeScope } from '../scope.ts';
import { listRuntimeInventory } from './adoption.ts';
import { listBoundPods } from './orphans.ts';

const DISPLACED = {
  reason: 'Terminated',
  message: 'Pod was terminated because another machine took over the node name.',
};

/** Stops the containers and sandboxes of the paused pods, and unmounts their persistent volumes. Idempotent. */
export async function stopDisplacedPods(scope: NodeScope, podWorkers: PodWorkers): Promise<void> {
  const { runtime, trace } = scope;
  const { containers, sandboxes } = await listRuntimeInventory(scope);
  const workers = [...podWorkers.workers()];
  const warn = (message: string) => (error: unknown) => trace.log('warn', message, { error: String(error) });
  const running = workers.filter(({ uid }) => containers.get(uid)?.some(({ state }) => state === 'running'));
  if (running.length > 0)
    trace.log('error', 'stopping local pods: another machine has replaced this node', {
      pods: running.length,
    });
  // A container that exits with 0 on the signal must not count as completed.
  for (const worker of running.filter(({ pod }) => pod.spec?.restartPolicy === 'Never'))
    await worker
      .updateCheckpoint({ ended: { failure: DISPLACED } })
      .catch(warn('failed to save a stopped pod'));
  const checkpoints = workers.map(({ checkpoint }) => checkpoint);
  const log = (line: string) => trace.log('warn', line);
  await runtime.call((one) => terminatePods({ ...scope, runtime: one, checkpoints, log }));
  await Promise.all(
    workers.map(async (worker) => {
      for (const { id, state } of sandboxes.get(worker.uid) ?? [])
        if (state === 'ready')
          await runtime.call((one) => one.stopPodSandbox(id)).catch(warn('failed to stop a sandbox'));
      // The holder may mount the same disks.
      await worker.volumes.detachClaims().catch(warn('failed to unmount the volumes of a stopped pod'));
    }),
  );
}

/** Begins to remove the paused pods that the cluster has removed, or has run on another computer. */
export async function removeLostPods(
  scope: NodeScope,
  client: AgentClient,
  podWorkers: PodWorkers,
): Promise<void> {
  const bound = await listBoundPods(client, scope.node);
  const { containers } = await listRuntimeInventory(scope);
  for (const { uid } of [...podWorkers.workers()]) {
    const pod = bound.get(uid);
    if (!pod || hasRunElsewhere(pod, scope.hostIP, containers.get(uid))) podWorkers.discard(uid);
  }
}

/** Neither sign is enough alone: a reboot can change this computer's address, and its runtime can lose containers. */
function hasRunElsewhere({ status }: Pod, hostIP: string, own: readonly Container[] = []): boolean {
  const ids = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])].flatMap(
    ({ containerID }) => containerID ?? [],
  );
  const isOwn = (containerID: string) => own.some(({ id }) => containerID.endsWith(`://${id}`));
  return status?.hostIP !== hostIP && ids.length > 0 && !ids.some(isOwn);
}
