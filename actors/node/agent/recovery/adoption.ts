// Adopts pods after an agent restart by matching the stored pod files with the runtime's sandboxes and containers.
// Running containers are not disturbed. Before it starts a stored pod, the agent asks whether it is still bound.
// Orphans are only listed here; the agent removes them after it has checked with the API.

import { inParallel } from '../../../../messaging/parallel.ts';
import { groupBy } from '../../../../schemas/group-by.ts';
import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { isSidecar } from '../../../../schemas/pod/resource-amounts.ts';
import { type Container, runtimeErrorKind, type Sandbox } from '../../ports/runtime.ts';
import { lostRun, observeStatus } from '../container/effects.ts';
import type { Observation, StartedRun } from '../container/run.ts';
import { attemptOfLogFile } from '../logs/log-parts.ts';
import { isUid, type PodCheckpoint, readCheckpoints } from '../pod/checkpoint.ts';
import { podSettings } from '../pod/containers.ts';
import { inspectSandbox } from '../pod/effects.ts';
import type { SandboxInfo } from '../pod/events.ts';
import { lastExit } from '../pod/exits.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import type { LostRuns, RuntimeContainerState, RuntimePodState } from '../pod/runtime-state.ts';
import { logFolderOf } from '../pod/sandbox.ts';
import { pruneLastKnown } from '../references/last-known.ts';
import { retryTimeouts } from '../runtime/retry-timeouts.ts';
import { ANNOTATION, LABEL, type NodeScope } from '../scope.ts';
import { POD_FOLDERS } from '../volumes/sources.ts';

/** A call's deadline also runs while it waits in the runtime, so asking about all pods at once would exceed it. */
const CONCURRENT_ADOPTIONS = 8;

/** This node's sandboxes, containers and volumes, by pod UID. */
export interface RuntimeInventory {
  readonly sandboxes: Map<string, Sandbox[]>;
  readonly containers: Map<string, Container[]>;
  /** Every container in these sandboxes, including those that the agent did not create. */
  readonly sandboxContainers: readonly Container[];
  /** UIDs of the pods that have volumes. */
  readonly volumes: ReadonlySet<string>;
}

export async function listRuntimeInventory(node: NodeScope): Promise<RuntimeInventory> {
  const labels = { [LABEL.cluster]: node.cluster, [LABEL.node]: node.node };
  const [sandboxes, allContainers, ...folders] = await Promise.all([
    node.runtime.call((runtime) => runtime.listPodSandbox({ labels })),
    node.runtime.call((runtime) => runtime.listContainers()),
    ...POD_FOLDERS.map((folder) => node.volumes.list(folder)),
  ]);
  const ids = new Set(sandboxes.map(({ id }) => id));
  const containers = allContainers.filter(
    (one) => one.labels[LABEL.cluster] === node.cluster && one.labels[LABEL.node] === node.node,
  );
  const byAttempt = (a: { attempt: number }, b: { attempt: number }) => a.attempt - b.attempt;
  return {
    sandboxes: groupBy(sandboxes.sort(byAttempt), ({ uid }) => uid),
    containers: groupBy(containers.sort(byAttempt), ({ labels: own }) => own[LABEL.podUid] ?? ''),
    sandboxContainers: allContainers.filter(({ sandboxId }) => ids.has(sandboxId)),
    volumes: new Set([...folders.flat().filter(isUid), ...node.storage.pods]),
  };
}

/** Resolves to undefined if the node is cut off. */
type ListBoundPods = () => Promise<ReadonlyMap<string, Pod> | undefined>;

/** Adopts every pod that has a stored pod file. Returns their number. */
export async function adoptStoredPods(
  node: NodeScope,
  podWorkers: PodWorkers,
  listBound: ListBoundPods,
): Promise<number> {
  await node.storage.open();
  const { checkpoints, unreadable } = await readCheckpoints(node.files);
  for (const name of unreadable) node.trace.log('warn', 'skipping an unreadable pod file', { name });
  await pruneLastKnown(node, new Set(checkpoints.map(({ pod }) => pod.metadata.uid!)));
  await adoptPods(node, podWorkers, checkpoints, listBound);
  return checkpoints.length;
}

/** Adopts these pods in the state that they have in the runtime. */
export async function adoptPods(
  node: NodeScope,
  podWorkers: PodWorkers,
  checkpoints: readonly PodCheckpoint[],
  listBound: ListBoundPods,
): Promise<void> {
  const all = await retryTimeouts(node, 'list the pods', () => listRuntimeInventory(node));
  const stopped: [PodCheckpoint, RuntimePodState | undefined, LostRuns][] = [];
  await inParallel(checkpoints, CONCURRENT_ADOPTIONS, async (one) => {
    const { uid, name, namespace = 'default' } = one.pod.metadata;
    const found = await retryTimeouts(node, `inspect pod ${namespace}/${name}`, () =>
      inspectPod(node, all, uid!),
    );
    const lost = await lostRuns(node, one, found);
    if (mayStart(one, found)) stopped.push([one, found, lost]);
    else podWorkers.adopt(one, found, lost);
  });
  if (stopped.length === 0) return;
  // A deletion by force or a restore may have removed them meanwhile.
  const bound = await listBound();
  if (node.signal.aborted) return;
  for (const [one, found, lost] of stopped)
    podWorkers.adopt(one, found, lost, bound !== undefined && !bound.has(one.pod.metadata.uid!));
}

/** True if the adoption of this pod can start a container. */
function mayStart({ pod, ended, graceSeconds }: PodCheckpoint, found: RuntimePodState | undefined): boolean {
  if (ended || graceSeconds !== undefined) return false;
  const { main, sidecars } = podSettings(pod);
  const isRunning = (name: string) => found?.containers.get(name)?.runs.at(-1)?.state === 'running';
  return !found?.ready || ![...main, ...sidecars].every(isRunning);
}

/** The runs that were started, but that the runtime has lost or not recorded, as in a power cut. */
export async function lostRuns(
  node: NodeScope,
  checkpoint: PodCheckpoint,
  found: RuntimePodState | undefined,
): Promise<LostRuns> {
  const { pod, started, ended } = checkpoint;
  const lost = new Map<string, Observation>();
  for (const { name } of allContainersOf(pod.spec)) {
    const stored = started?.[name];
    const known = found?.containers.get(name)?.runs.at(-1) ?? found?.earlier.get(name);
    // The runtime records a start after the command has begun. Once the sandbox is dead, nothing shows whether it ran.
    if (!found?.ready && known?.state === 'created' && known.id === stored?.id)
      lost.set(name, lostRun(stored, node.clock.now()));
    const logged = found?.ready || ended ? undefined : await lastLoggedRun(node, pod, name);
    const run = logged && logged.attempt > (stored?.attempt ?? -1) ? logged : stored;
    const exited = lastExit(checkpoint, name)?.runs.at(-1);
    if (run && run.attempt > Math.max(known?.attempt ?? -1, exited?.attempt ?? -1))
      lost.set(name, lostRun(run, node.clock.now()));
  }
  // An init container has succeeded if a regular one has started.
  if (pod.spec!.containers.some(({ name }) => lost.has(name) || found?.containers.has(name)))
    for (const init of pod.spec!.initContainers ?? []) {
      const run = lost.get(init.name);
      if (run && !isSidecar(init)) lost.set(init.name, { ...run, exitCode: 0, reason: '', message: '' });
    }
  return lost;
}

/** Covers a start that was not stored, by the names of the log files, as kubelet does. They do not show the ID. */
async function lastLoggedRun(node: NodeScope, pod: Pod, name: string): Promise<StartedRun | undefined> {
  // Unreadable logs must not keep the pod from starting.
  const files = await node.files.list(`${logFolderOf(pod)}/${name}`).catch(() => []);
  const attempts = files.flatMap((file) => attemptOfLogFile(file) ?? []);
  return attempts.length > 0 ? { id: '', attempt: Math.max(...attempts) } : undefined;
}

/** The runtime state of one pod, or undefined if the pod has no sandbox. */
export async function inspectPod(
  node: NodeScope,
  all: RuntimeInventory,
  uid: string,
): Promise<RuntimePodState | undefined> {
  const sandboxes = all.sandboxes.get(uid) ?? [];
  const newest = sandboxes.at(-1);
  if (!newest) return undefined;
  const containers = new Map<string, RuntimeContainerState>();
  const own = (all.containers.get(uid) ?? []).filter(({ sandboxId }) => sandboxId === newest.id);
  const byName = groupBy(own, ({ name }) => name);
  await Promise.all(
    [...byName].map(async ([name, runs]) => {
      const seen = await Promise.all(runs.slice(-2).map((run) => inspectRun(node, run)));
      const statuses = seen.filter((run) => run !== undefined);
      if (statuses.length === 0) return;
      const crashCount = Number(runs.at(-1)!.annotations[ANNOTATION.crashCount] ?? 0);
      const image = runs.at(-1)!.annotations[ANNOTATION.image];
      containers.set(name, {
        runs: statuses,
        image,
        crashCount: Number.isInteger(crashCount) ? crashCount : 0,
      });
    }),
  );
  return {
    earlier: await earlierRuns(node, all, uid, newest.id),
    sandbox: await inspectListedSandbox(node, newest),
    ready: newest.state === 'ready',
    sandboxes: sandboxes.map(({ id }) => id),
    containers,
  };
}

/** A dead sandbox is only replaced or removed, so its listing is enough if the runtime has lost a part of it. */
function inspectListedSandbox(
  node: NodeScope,
  { id, attempt, createdAt, state }: Sandbox,
): Promise<SandboxInfo> {
  return inspectSandbox(node, id).catch((error: unknown) => {
    if (state === 'ready' || runtimeErrorKind(error) === 'timeout') throw error;
    node.trace.log('warn', 'failed to inspect a dead sandbox', { id, error: String(error) });
    return { id, attempt, createdAt, ips: [] };
  });
}

/** The last run of each container in the pod's older sandboxes. */
async function earlierRuns(node: NodeScope, all: RuntimeInventory, uid: string, newestId: string) {
  const runs = new Map<string, Observation>();
  for (const container of all.containers.get(uid) ?? []) {
    if (container.sandboxId === newestId) continue;
    const run = await inspectRun(node, container);
    if (run) runs.set(container.name, run);
  }
  return runs;
}

/** Returns undefined if the container was removed after it was listed. */
async function inspectRun(node: NodeScope, { id }: Container): Promise<Observation | undefined> {
  try {
    return await observeStatus(node, await node.runtime.call((runtime) => runtime.containerStatus(id)));
  } catch (error) {
    if (runtimeErrorKind(error) === 'notFound') return undefined;
    throw error;
  }
}
