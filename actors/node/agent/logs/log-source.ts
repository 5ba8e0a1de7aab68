// Resolves a logs request to a log file, or throws kubelet's error message if there is none.
import { TroupeError } from '../../../../schemas/errors.ts';
import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { KeptPod } from '../../../../schemas/protocols/kept-logs.ts';
import type { LogsRequest } from '../../../../schemas/protocols/node.ts';
import type { Files } from '../../ports/computer.ts';
import { logPathOf } from '../container/config.ts';
import type { Observation } from '../container/run.ts';
import { logFolderOf } from '../pod/sandbox.ts';
import type { PodWorker } from '../pod/worker.ts';
import type { NodeScope } from '../scope.ts';
import { keptFolderOf } from './kept-record.ts';

export type LogFiles = Pick<Files, 'list' | 'sizeBytes' | 'readRange' | 'changes'>;

export interface LogSource {
  /** Relative to the agent's private directory. */
  readonly path: string;
  /** True while the container can still write to the log. */
  isLive(): boolean;
}

/**
 * The container name may be empty if the pod has only one container. `isKept` if the node keeps the logs of this
 * evicted pod. Errors: `BAD_REQUEST`; for the option `run`, `CONFLICT` if that run has not started, and `GONE` if its
 * log is removed.
 */
export function resolveLogSource(worker: PodWorker, request: LogsRequest, isKept: boolean): LogSource {
  const { pod } = worker;
  const spec = pod.spec!;
  const container = request.container || (spec.containers.length === 1 ? spec.containers[0]!.name : '');
  const podName = pod.metadata.name;
  if (!container) {
    const names = spec.containers.map(({ name }) => name).join(' ');
    throw badRequest(`a container name must be specified for pod ${podName}, choose one of: [${names}]`);
  }
  if (!allContainersOf(spec).some(({ name }) => name === container)) {
    throw badRequest(`container ${container} is not valid for pod ${podName}`);
  }
  if (worker.hasRemovedContainers && !isKept) {
    throw badRequest(
      `container "${container}" in pod "${podName}" is terminated, and was removed to free disk space`,
    );
  }
  const run = selectRun(worker, container, request);
  const isLive = () => {
    const current = worker.unit(container)?.state.context.current;
    return current?.attempt === run && current.state === 'running' && !worker.isGone && !worker.isDetached;
  };
  return { path: `${logFolderOf(pod)}/${logPathOf(container, run)}`, isLive };
}

/** It has the errors of {@link resolveLogSource}. */
export function resolveKeptSource(pod: KeptPod, request: LogsRequest): LogSource {
  const container = request.container || pod.defaultContainer;
  const runs = pod.containers.find(({ name }) => name === container)?.runs ?? [];
  const where = `container "${container}" in the deleted pod "${pod.name}"`;
  if (request.run !== undefined && request.run > (runs.at(-1)?.run ?? -1))
    throw unstartedRun(container, pod.name, request.run);
  if (runs.length === 0) throw badRequest(`${where} has no log`);
  const run = request.run ?? runs.at(request.previous ? -2 : -1)?.run;
  if (run === undefined) throw badRequest(`previous terminated ${where} not found`);
  if (run < runs[0]!.run) throw removedRun(container, pod.name, run);
  return { path: `${keptFolderOf(pod.uid)}/${logPathOf(container, run)}`, isLive: () => false };
}

/** The folder moves once, when the pod is deleted or evicted, so the old path is tried first. */
export function followingMove({ files, keptLogs }: NodeScope, { pod, uid }: PodWorker): LogFiles {
  const moved = (path: string) => keptFolderOf(uid) + path.slice(logFolderOf(pod).length);
  const read = async <T>(
    path: string,
    at: (path: string) => Promise<T>,
    isMissing: (found: T) => boolean,
  ) => {
    const found = await at(path);
    return isMissing(found) && keptLogs.has(uid) ? at(moved(path)) : found;
  };
  const isEmpty = ({ length }: { length: number }) => length === 0;
  return {
    list: (path) => read(path, (one) => files.list(one), isEmpty),
    sizeBytes: (path) =>
      read(
        path,
        (one) => files.sizeBytes(one),
        (size) => size === undefined,
      ),
    readRange: (path, offset, max) => read(path, (one) => files.readRange(one, offset, max), isEmpty),
    changes: (path, signal) => files.changes(path, signal),
  };
}

function selectRun(worker: PodWorker, container: string, { run, previous }: LogsRequest): number {
  if (run === undefined) return (previous ? previousRun : currentRun)(worker, container).attempt;
  const { name } = worker.pod.metadata;
  const { current, last } = worker.unit(container)?.state.context ?? {};
  const newest = (current?.state === 'created' ? last : (current ?? last))?.attempt ?? -1;
  if (run > newest) throw unstartedRun(container, name, run);
  if (run < (last?.attempt ?? newest)) throw removedRun(container, name, run);
  return run;
}

function unstartedRun(container: string, pod: string, run: number): TroupeError {
  return new TroupeError('CONFLICT', `container "${container}" in pod "${pod}" has not started run ${run}`);
}

function removedRun(container: string, pod: string, run: number): TroupeError {
  return new TroupeError(
    'GONE',
    `the log of run ${run} of container "${container}" in pod "${pod}" was removed`,
  );
}

function currentRun(worker: PodWorker, container: string): Observation {
  const context = worker.unit(container)?.state.context;
  const { current, last } = context ?? {};
  const run = current && current.state !== 'created' ? current : last;
  if (run) return run;
  const hasInit = (worker.pod.spec?.initContainers ?? []).length > 0;
  const reason = context?.waiting?.reason ?? (context || !hasInit ? 'ContainerCreating' : 'PodInitializing');
  const { name } = worker.pod.metadata;
  throw badRequest(
    `container "${container}" in pod "${name}" is waiting to start: ${PULL_FAILURE_TEXT[reason] ?? reason}`,
  );
}

/** kubelet's descriptions of image pull failures. */
const PULL_FAILURE_TEXT: Readonly<Record<string, string>> = {
  ErrImagePull: "image can't be pulled",
  ImagePullBackOff: 'trying and failing to pull image',
};

/** During the crash back-off, the run that just exited counts as the previous one. */
function previousRun(worker: PodWorker, container: string): Observation {
  const state = worker.unit(container)?.state;
  const { current, last } = state?.context ?? {};
  const run = state?.value === 'crashBackOff' ? current : last;
  if (run) return run;
  const { name } = worker.pod.metadata;
  throw badRequest(`previous terminated container "${container}" in pod "${name}" not found`);
}

function badRequest(message: string): TroupeError {
  return new TroupeError('BAD_REQUEST', message);
}
