// Stores what the shutdown of a node does to its pods, for the next agent. An agent that runs must be suspended.
import { inParallel } from '../../../../messaging/parallel.ts';
import { groupBy } from '../../../../schemas/group-by.ts';
import { controllerOf } from '../../../../schemas/owner.ts';
import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Files } from '../../ports/computer.ts';
import type { Container, Runtime } from '../../ports/runtime.ts';
import { observeStatus } from '../container/effects.ts';
import { LABEL, type NodeScope } from '../scope.ts';
import { type Exit, type PodCheckpoint, readCheckpoints, writeCheckpoint } from './checkpoint.ts';
import { podSettings } from './containers.ts';
import { finishedRuns, lastExit } from './exits.ts';

const CONCURRENT_PODS = 8;
const SHUT_DOWN = {
  reason: 'Terminated',
  message: 'Pod was terminated in response to imminent node shutdown.',
  isDisruption: true,
};

export interface StoppedNode extends Pick<NodeScope, 'files' | 'volumes' | 'trace'> {
  readonly runtime: Runtime;
  /** The containers that the stop has terminated. */
  readonly interrupted: readonly Container[];
}

/**
 * Stores the exits of all containers, before a stop removes them. A pod for which this fails starts as after a power
 * cut in which the runtime has lost it. Idempotent.
 */
export async function saveExits(node: StoppedNode): Promise<void> {
  const { files, runtime } = node;
  const containers = groupBy(await runtime.listContainers(), ({ labels }) => labels[LABEL.podUid] ?? '');
  const errors: unknown[] = [];
  await inParallel((await readCheckpoints(files)).checkpoints, CONCURRENT_PODS, async (checkpoint) => {
    const own = containers.get(checkpoint.pod.metadata.uid!);
    if (!own) return;
    try {
      const saved = { ...checkpoint, exits: await readExits(node, checkpoint, own) };
      await writeCheckpoint(files, { ...saved, ended: saved.ended ?? endOf(saved) });
    } catch (error) {
      errors.push(error);
    }
  });
  if (errors.length > 0) throw errors[0];
}

async function readExits(node: StoppedNode, checkpoint: PodCheckpoint, own: readonly Container[]) {
  const exits: Record<string, Exit> = { ...checkpoint.exits };
  for (const { name } of allContainersOf(checkpoint.pod.spec)) {
    const exited = own.filter((one) => one.name === name && one.state === 'exited');
    const latest = exited.toSorted((a, b) => a.attempt - b.attempt).slice(-2);
    const last = latest.at(-1);
    if (!last || last.attempt <= (exits[name]?.runs.at(-1)?.attempt ?? -1)) continue;
    const runs = await Promise.all(
      latest.map(async ({ id }) => observeStatus(node, await node.runtime.containerStatus(id))),
    );
    exits[name] = { runs, isInterrupted: node.interrupted.some(({ id }) => id === last.id) };
  }
  return exits;
}

/** Undefined for a pod that starts again. */
function endOf(checkpoint: PodCheckpoint): PodCheckpoint['ended'] {
  const { pod } = checkpoint;
  const exits = workOf(pod).flatMap((name) => lastExit(checkpoint, name) ?? []);
  if (failsWhenInterrupted(pod) && exits.some(({ isInterrupted }) => isInterrupted))
    return { failure: SHUT_DOWN };
  const mayRestart = pod.spec!.containers.some(({ restartPolicyRules }) => restartPolicyRules?.length);
  if (!mayRestart && podSettings(pod).main.every((name) => finishedRuns(checkpoint, name))) return {};
  // It was between two containers, and a new sandbox would need its init containers again.
  return pod.spec!.restartPolicy === 'Never' && exits.length > 0 ? { failure: SHUT_DOWN } : undefined;
}

/**
 * Fails the pods of these containers, or marks them to start again. Call it before the signal: a container that exits
 * with 0 would otherwise count as completed, if the stop is killed or the container outlasts a reboot.
 */
export async function recordInterruption(files: Files, containers: readonly Container[]): Promise<void> {
  const running = groupBy(containers, ({ labels }) => labels[LABEL.podUid] ?? '');
  await inParallel((await readCheckpoints(files)).checkpoints, CONCURRENT_PODS, async (checkpoint) => {
    const { pod, ended } = checkpoint;
    const working = running.get(pod.metadata.uid!)?.filter(({ name }) => workOf(pod).includes(name));
    if (!working?.length || ended) return;
    if (failsWhenInterrupted(pod))
      await writeCheckpoint(files, { ...checkpoint, ended: { failure: SHUT_DOWN } });
    else if (pod.spec!.restartPolicy === 'OnFailure')
      await writeCheckpoint(files, { ...checkpoint, signalled: working.map(({ id }) => id) });
  });
}

/** A Job decides itself whether its work is repeated. */
function failsWhenInterrupted(pod: Pod): boolean {
  return pod.spec!.restartPolicy === 'Never' || controllerOf(pod)?.kind === 'Job';
}

/** The containers whose exits decide the pod's phase. */
function workOf(pod: Pod): string[] {
  const { init, sidecars, main } = podSettings(pod);
  return [...init.filter((name) => !sidecars.includes(name)), ...main];
}
