// Performs the pod machine's effects: manages the pod's sandboxes, files and containers. All are idempotent.
// `cgroups.bound` creates a cgroup with limits.

import type { AnyEventObject } from 'xstate';
import { asTroupeError } from '../../../../messaging/envelope.ts';
import { exponential, retryUntilAborted } from '../../../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import type { Effect } from '../../../machines/index.ts';
import type { ActionOf } from '../../../resources/index.ts';
import { runtimeErrorKind, type SandboxConfig } from '../../ports/runtime.ts';
import { isPodDeleted, recordOf } from '../logs/deleted-pod.ts';
import type { NodeScope } from '../scope.ts';
import { timeLeftMs } from '../time-left.ts';
import { podCgroupLimits } from './cgroup-limits.ts';
import { removeDeadContainers, saveRemovedRuns } from './dead-containers.ts';
import { podDnsOf } from './dns.ts';
import type { PodEvent, SandboxInfo } from './events.ts';
import { isEvicted } from './eviction.ts';
import type { podMachine } from './machine.ts';
import { cgroupOf, logFolderOf } from './sandbox.ts';
import type { PodScope } from './scope.ts';
import { forbiddenSysctl } from './sysctls.ts';

export async function performPod(effect: Effect, worker: PodScope): Promise<AnyEventObject | undefined> {
  const { type, params } = effect as ActionOf<typeof podMachine>;
  switch (type) {
    case 'mountVolumes':
      return mountVolumes(worker);
    case 'createSandbox':
      return createSandbox(worker, params.attempt);
    case 'startContainers':
      worker.startContainers(params.names);
      return undefined;
    case 'drainEndpoints':
      return drainEndpoints(worker, params);
    case 'stopContainers':
      worker.stopContainers(params.names, params.deadline, params.later);
      return undefined;
    case 'watchDeadline':
      return watchDeadline(worker);
    case 'release':
      return release(worker, params.sandboxId);
    case 'remove':
      return remove(worker);
    default:
      throw new TroupeError('INTERNAL', `unknown pod effect "${effect.type}"`);
  }
}

/** Each volume that fails records its own Event. */
async function mountVolumes(worker: PodScope): Promise<PodEvent> {
  return worker.volumes.prepare().then(
    () => ({ type: 'volumes.ready' }),
    () => ({ type: 'volumes.failed' }),
  );
}

const OTHER_OS = {
  reason: 'PodOSNotSupported',
  message: "Pod was rejected: Failed to admit pod as the OS field doesn't match node OS",
};

async function createSandbox(worker: PodScope, attempt: number): Promise<PodEvent> {
  const { node, pod } = worker;
  const failure = (pod.spec!.os?.name ?? 'linux') === 'linux' ? forbiddenSysctl(pod.spec!) : OTHER_OS;
  if (failure) {
    worker.recordEvent('Warning', failure.reason, failure.message);
    return { type: 'pod.refused', failure };
  }
  try {
    // A stored pod starts while the node still opens its network, and a sandbox keeps its resolv.conf for good.
    const { hostNetwork, dnsPolicy } = pod.spec!;
    const dns =
      !hostNetwork || dnsPolicy === 'ClusterFirstWithHostNet' ? node.awaitClusterDns?.() : undefined;
    if (dns) await dns;
    if (attempt > 0) await stopOldSandboxes(worker);
    await node.files.makeDirectory(logFolderOf(pod));
    await node.cgroups.bound(
      cgroupOf(node, worker.uid),
      podCgroupLimits(pod.spec!, node.limits.podProcesses),
    );
    const config = worker.sandboxConfig(attempt);
    for (const text of podDnsOf(node.resolver, pod).omitted)
      worker.recordEvent('Warning', 'DNSConfigForming', text);
    const id = await node.runtime.call((runtime) =>
      runtime.runPodSandbox(config).catch((error) => existingSandboxId(node, config, error)),
    );
    worker.addSandbox(id);
    return { type: 'sandbox.ready', sandbox: await inspectSandbox(node, id) };
  } catch (error) {
    const { message } = asTroupeError(error);
    worker.recordEvent('Warning', 'FailedCreatePodSandBox', `Failed to create pod sandbox: ${message}`);
    return { type: 'sandbox.failed', message };
  }
}

/**
 * Cleans up before a dead sandbox is replaced. The newest sandbox is stopped but kept until the next replacement, so
 * that a restarted agent can recover the restart counts from its containers.
 */
async function stopOldSandboxes(worker: PodScope): Promise<void> {
  await worker.forgetContainers();
  worker.recordEvent('Normal', 'SandboxChanged', 'Pod sandbox changed, it will be killed and re-created.');
  const newest = [...worker.sandboxes].at(-1);
  for (const id of worker.sandboxes) {
    await worker.node.runtime.call((runtime) => runtime.stopPodSandbox(id));
    if (id === newest) continue;
    await worker.node.runtime.call((runtime) => runtime.removePodSandbox(id));
    worker.removeSandbox(id);
  }
}

/**
 * Handles "already exists" by returning the sandbox that an earlier call created before its reply was lost. A sandbox
 * that is not ready is removed.
 */
async function existingSandboxId(node: NodeScope, config: SandboxConfig, error: unknown): Promise<string> {
  if (runtimeErrorKind(error) !== 'alreadyExists' || !hasCode(error, 'RUNTIME')) throw error;
  const all = await node.runtime.call((runtime) => runtime.listPodSandbox());
  const same = all.find(({ uid, attempt }) => uid === config.uid && attempt === config.attempt);
  if (!same) throw error;
  if (same.state === 'ready') return same.id;
  await node.runtime.call((runtime) => runtime.removePodSandbox(same.id));
  throw error;
}

export async function inspectSandbox(node: NodeScope, id: string): Promise<SandboxInfo> {
  const status = await node.runtime.call((runtime) => runtime.podSandboxStatus(id));
  const ips = status.ip ? [status.ip, ...status.additionalIPs] : [];
  const { attempt, pid, createdAt } = status;
  return { id, attempt, ips, pid, createdAt };
}

/** Draining gets at most half of the grace period. The rest is left to the containers. */
async function drainEndpoints(
  { node, pod, checkpoint }: PodScope,
  { sandbox, deadline }: { readonly sandbox: SandboxInfo | undefined; readonly deadline: number },
): Promise<PodEvent> {
  const withinMs = (deadline - node.clock.now()) / 2;
  // The last replica serves for as long as it runs, because its callers would otherwise have no responder.
  await node.drainEndpoints(pod, sandbox, { withinMs, keepsQueues: checkpoint.isLastReplica });
  return { type: 'services.left', at: node.clock.now() };
}

async function watchDeadline(worker: PodScope): Promise<PodEvent | undefined> {
  const seconds = worker.pod.spec?.activeDeadlineSeconds;
  if (seconds === undefined) return undefined;
  const remainingMs = timeLeftMs(seconds * 1_000, worker.checkpoint.startedAt, worker.node.clock.now());
  await worker.node.clock.sleep(remainingMs, worker.signal);
  if (worker.signal.aborted || seconds !== worker.pod.spec?.activeDeadlineSeconds) return undefined;
  const message = 'Pod was active on the node longer than the specified deadline';
  worker.recordEvent('Normal', 'DeadlineExceeded', message);
  const failure = { reason: 'DeadlineExceeded', message };
  return { type: 'pod.expired', failure, at: worker.node.clock.now() };
}

/** Frees a terminated pod's resources, address and volumes. Its containers are kept unless the pod was evicted. */
async function release(worker: PodScope, sandboxId: string | undefined): Promise<undefined> {
  const { clock, limits, runtime, trace } = worker.node;
  const mustRemoveContainers = isEvicted(worker) || worker.checkpoint.removedRuns !== undefined;
  worker.released();
  const onRetry = (error: unknown) =>
    trace.log('warn', 'failed to release the resources of a terminated pod', {
      pod: worker.uid,
      error: String(error),
    });
  const delayMs = exponential(limits.retryInitialMs, limits.retryMaxMs);
  await retryUntilAborted({ clock, delayMs, onRetry }, worker.signal, async () => {
    if (mustRemoveContainers) await removeDeadContainers(worker, { keepsLogs: isEvicted(worker) });
    else await worker.checkpointTermination();
    if (sandboxId) await runtime.call((one) => one.stopPodSandbox(sandboxId));
    await worker.volumes.release();
    if (mustRemoveContainers) await saveRemovedRuns(worker);
    worker.isReleased = true;
  });
  return undefined;
}

async function remove(worker: PodScope): Promise<PodEvent> {
  const { node, pod } = worker;
  const uid = pod.metadata.uid!;
  node.keptLogs.prepare(uid, async () => (isPodDeleted(worker) ? recordOf(worker) : undefined));
  for (const id of worker.sandboxes) {
    await node.runtime.call((runtime) => runtime.stopPodSandbox(id));
    await node.runtime.call((runtime) => runtime.removePodSandbox(id));
  }
  await node.cgroups.remove(cgroupOf(node, uid));
  await node.keptLogs.keep(uid, logFolderOf(pod));
  // Its namespace may have been deleted while the pod was still terminating.
  if (worker.isUnassigned) void node.keptLogs.checkNamespaces(pod.metadata.namespace);
  await worker.volumes.remove();
  return { type: 'pod.removed' };
}
