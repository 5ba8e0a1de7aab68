// Computes the READY, STATUS and RESTARTS columns of a pod, as kubectl shows them.

import { findCondition } from '../conditions.ts';
import type { Pod } from '../pod/kind.ts';
import { isTerminalPhase } from '../pod/phase.ts';
import type { ContainerStatus } from '../pod/pod-status.ts';
import { parseTimestamp } from '../time.ts';
import { humanDuration } from './age.ts';

export interface PodSummary {
  /** `1/2`. */
  readonly ready: string;
  /** `Running`, `Init:0/1`, `CrashLoopBackOff`, `Terminating`… */
  readonly status: string;
  /** `0`, or `3 (10s ago)`. */
  readonly restarts: string;
}

interface Tally {
  reason: string;
  ready: number;
  restarts: number;
  lastRestartMs: number;
}

export function summarisePod(pod: Pod, nowMs: number): PodSummary {
  const status = pod.status ?? {};
  const phase = status.phase ?? 'Unknown';
  const inits = pod.spec?.initContainers ?? [];
  const sidecars = new Set(inits.filter((c) => c.restartPolicy === 'Always').map(({ name }) => name));
  const total = (pod.spec?.containers ?? []).length + sidecars.size;
  const tally: Tally = { reason: status.reason || phase, ready: 0, restarts: 0, lastRestartMs: 0 };
  const scheduled = findCondition(pod.status?.conditions, 'PodScheduled');
  if (scheduled?.reason === 'SchedulingGated') tally.reason = 'SchedulingGated';

  const sidecarTally: Tally = { ...tally };
  const initializing = countInits(
    status.initContainerStatuses ?? [],
    inits.length,
    sidecars,
    tally,
    sidecarTally,
  );
  if (!initializing || findCondition(pod.status?.conditions, 'Initialized')?.status === 'True') {
    // After initialization, only the restarts of sidecars count, not those of finished init containers.
    tally.restarts = sidecarTally.restarts;
    tally.lastRestartMs = sidecarTally.lastRestartMs;
    countContainers(pod, status.containerStatuses ?? [], tally);
  }
  if (pod.metadata.deletionTimestamp) {
    if (status.reason === 'NodeLost') tally.reason = 'Unknown';
    else if (!isTerminalPhase(phase)) tally.reason = 'Terminating';
  }
  const ago = tally.lastRestartMs > 0 ? ` (${humanDuration(nowMs - tally.lastRestartMs)} ago)` : '';
  return {
    ready: `${tally.ready}/${total}`,
    status: tally.reason,
    restarts: tally.restarts === 0 ? '0' : `${tally.restarts}${ago}`,
  };
}

/** Returns true while an init container has not finished. That container then determines the status. */
function countInits(
  statuses: readonly ContainerStatus[],
  total: number,
  sidecars: ReadonlySet<string>,
  tally: Tally,
  sidecarTally: Tally,
): boolean {
  for (const [index, container] of statuses.entries()) {
    const isSidecar = sidecars.has(container.name);
    countRestarts(container, tally);
    if (isSidecar) countRestarts(container, sidecarTally);
    const { terminated, waiting } = container.state ?? {};
    if (terminated?.exitCode === 0) continue;
    if (isSidecar && container.started) {
      if (container.ready) tally.ready += 1;
      continue;
    }
    if (terminated) tally.reason = `Init:${terminated.reason || exitReason(terminated)}`;
    else if (waiting?.reason && waiting.reason !== 'PodInitializing') tally.reason = `Init:${waiting.reason}`;
    else tally.reason = `Init:${index}/${total}`;
    return true;
  }
  return false;
}

/** The first container that is waiting or terminated determines the status, so iterate in reverse. */
function countContainers(pod: Pod, statuses: readonly ContainerStatus[], tally: Tally): void {
  let running = false;
  for (const container of [...statuses].reverse()) {
    countRestarts(container, tally);
    const { terminated, waiting, running: runs } = container.state ?? {};
    if (waiting?.reason) tally.reason = waiting.reason;
    else if (terminated) tally.reason = terminated.reason || exitReason(terminated);
    else if (container.ready && runs) {
      running = true;
      tally.ready += 1;
    }
  }
  if (tally.reason !== 'Completed' || !running) return;
  tally.reason = findCondition(pod.status?.conditions, 'Ready')?.status === 'True' ? 'Running' : 'NotReady';
}

function countRestarts(container: ContainerStatus, tally: Tally): void {
  tally.restarts += container.restartCount;
  const finishedAt = container.lastState?.terminated?.finishedAt;
  const ms = finishedAt === undefined ? undefined : parseTimestamp(finishedAt);
  if (ms !== undefined) tally.lastRestartMs = Math.max(tally.lastRestartMs, ms);
}

function exitReason({ signal, exitCode }: { signal?: number; exitCode: number }): string {
  return signal ? `Signal:${signal}` : `ExitCode:${exitCode}`;
}
