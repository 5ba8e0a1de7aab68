// Resolves a logs request to a log file, or throws kubelet's error message if there is none.
import { TroupeError } from '../../../../schemas/errors.ts';
import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { LogsRequest } from '../../../../schemas/protocols/node.ts';
import { logPathOf } from '../container/config.ts';
import type { Observation } from '../container/run.ts';
import { logFolderOf } from '../pod/sandbox.ts';
import type { PodWorker } from '../pod/worker.ts';

export interface LogSource {
  /** Relative to the agent's private directory. */
  readonly path: string;
  /** True while the container can still write to the log. */
  isLive(): boolean;
}

/** Throws BAD_REQUEST. The container name may be empty if the pod has only one container. */
export function resolveLogSource(worker: PodWorker, request: LogsRequest): LogSource {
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
  if (worker.hasRemovedContainers) {
    throw badRequest(
      `container "${container}" in pod "${podName}" is terminated, and was removed to free disk space`,
    );
  }
  const run = request.previous ? previousRun(worker, container) : currentRun(worker, container);
  const isLive = () => {
    const current = worker.unit(container)?.state.context.current;
    return current?.id === run.id && current.state === 'running' && !worker.isGone && !worker.isDetached;
  };
  return { path: `${logFolderOf(pod)}/${logPathOf(container, run.attempt)}`, isLive };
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
