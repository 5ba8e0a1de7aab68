// Describes a pod that is being deleted or evicted, for the record of its kept logs.
import { containerNamesOf } from '../../../../client/inputs.ts';
import type { KeptContainer, KeptRun } from '../../../../schemas/protocols/kept-logs.ts';
import type { Files } from '../../ports/computer.ts';
import { logFolderOf } from '../pod/sandbox.ts';
import type { PodScope } from '../pod/scope.ts';
import type { KeptRecord } from './kept-record.ts';
import { attemptOfLogFile, listLogParts, partPath } from './log-parts.ts';

export function isPodDeleted({ checkpoint, isUnassigned }: PodScope): boolean {
  return checkpoint.graceSeconds !== undefined || isUnassigned;
}

/** Undefined if none of its containers has run, if its logs are removed, or if no host has sent its origin. */
export async function recordOf(worker: PodScope): Promise<KeptRecord | undefined> {
  const { files, node, clock } = worker.node;
  const now = clock.now();
  const { pod, uid, checkpoint } = worker;
  const { origin, graceSeconds, stopBy } = checkpoint;
  if (!origin) return undefined;
  const mayBeRemoved = worker.hasRemovedContainers || checkpoint.removedRuns;
  if (mayBeRemoved && (await files.list(logFolderOf(pod))).length === 0) return undefined;
  const stoppedAt = (stopBy ?? now) - (graceSeconds ?? 0) * 1_000;
  const { initContainers = [], containers: regular, ephemeralContainers = [] } = pod.spec!;
  const containers: KeptContainer[] = [];
  for (const { name } of [...initContainers, ...regular, ...ephemeralContainers]) {
    const runs = await runsOf(files, worker, name, stoppedAt);
    if (runs.length > 0) containers.push({ name, runs });
  }
  if (containers.length === 0) return undefined;
  const { name, namespace = 'default' } = pod.metadata;
  const { namespaceUid, owners } = origin;
  const defaultContainer = containerNamesOf(pod).default!;
  const times = { createdAt: checkpoint.startedAt, deletedAt: now };
  return {
    namespace,
    namespaceUid,
    pod: { name, uid, node, owners, ...times, defaultContainer, containers },
  };
}

/** The files show the runs that a restarted agent no longer knows. */
async function runsOf(files: Files, worker: PodScope, name: string, stoppedAt: number): Promise<KeptRun[]> {
  const folder = `${logFolderOf(worker.pod)}/${name}`;
  const { last, current } = [...worker.containers].find((unit) => unit.name === name)?.state.context ?? {};
  const exits = [last, current].flatMap((run) => (run?.state === 'exited' ? run : []));
  const logged = (await files.list(folder)).flatMap((file) => attemptOfLogFile(file) ?? []);
  const numbers = [...new Set([...logged, ...exits.map(({ attempt }) => attempt)])].sort((a, b) => a - b);
  const runs = numbers.map((run): KeptRun => {
    const exit = exits.find(({ attempt }) => attempt === run);
    // In virtual time, the stop signal ends a run within the same millisecond.
    const isOwn = exit && exit.finishedAt < stoppedAt + (exit.exitCode > 128 ? 0 : 1);
    return isOwn && exit.exitCode !== 0 ? { run, failedWith: exit.exitCode } : { run };
  });
  // A Job deletes its pod just as the container starts again. That empty run would hide the one that failed.
  const [before, newest] = runs.slice(-2);
  const isCutOff = before?.failedWith !== undefined && newest && newest.failedWith === undefined;
  if (isCutOff && (await bytesOfRun(files, `${folder}/${newest.run}.log`)) === 0) runs.pop();
  return runs.slice(-2);
}

async function bytesOfRun(files: Files, path: string): Promise<number> {
  const parts = await listLogParts(files, path);
  let bytes = 0;
  for (const number of parts.numbers) bytes += (await files.sizeBytes(partPath(path, parts, number))) ?? 0;
  return bytes;
}
