// Waits until a container has a log.
import { TroupeError } from '../schemas/errors.ts';
import type { Pod } from '../schemas/pod/kind.ts';
import type { Client } from './client.ts';
import { containerNamesOf } from './inputs.ts';
import { describePod } from './pod.ts';
import type { LogOptions } from './types.ts';

/** The reasons for waiting that last until somebody corrects the pod or supplies its image. */
const STUCK = ['ImagePullBackOff', 'ErrImageNeverPull', 'InvalidImageName'];
const VIRTUAL_WAIT_MS = 600_000;

/**
 * Resolves when the container has started, `signal` aborts or the client closes. Errors: `NOT_FOUND` if the pod is
 * missing or deleted; `BAD_REQUEST` if the container cannot start.
 */
export async function untilStarted(
  client: Client,
  name: string,
  { container, signal }: LogOptions,
): Promise<void> {
  const pod = client.pod(name);
  const first = await pod.get();
  const names = containerNamesOf(first);
  const chosen = container || names.default;
  const { containers = [], initContainers = [], ephemeralContainers = [] } = first.spec ?? {};
  // The request for the log reports an unknown container.
  if (![...containers, ...initContainers, ...ephemeralContainers].some((one) => one.name === chosen)) return;
  if (hasStarted(first, chosen)) return;
  const { namespace, name: own, uid } = first.metadata;
  const waiting = new AbortController();
  // In virtual time, the pod only starts while something waits on this clock.
  void client.clock.sleep(VIRTUAL_WAIT_MS, waiting.signal);
  try {
    let exists = false;
    for await (const { type, object } of client.watch('pods', {
      namespace,
      fieldSelector: `metadata.name=${own}`,
      signal,
    })) {
      if (type !== 'BOOKMARK') exists = type !== 'DELETED' && object.metadata.uid === uid;
      if (!exists)
        throw new TroupeError('NOT_FOUND', `pod "${own}" was deleted before its container started`);
      if (type !== 'BOOKMARK' && hasStarted(object as Pod, chosen)) return;
    }
  } finally {
    waiting.abort();
  }
}

function hasStarted(pod: Pod, container: string | undefined): boolean {
  const {
    phase,
    initContainerStatuses = [],
    containerStatuses = [],
    ephemeralContainerStatuses = [],
  } = pod.status ?? {};
  const own = [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses].find(
    ({ name }) => name === container,
  );
  if (own?.state?.running || own?.state?.terminated || own?.lastState?.terminated) return true;
  const isStuck = [own, ...initContainerStatuses].some((one) =>
    STUCK.includes(one?.state?.waiting?.reason ?? ''),
  );
  if (!isStuck && phase !== 'Failed' && phase !== 'Succeeded') return false;
  const message = `container "${container}" in pod "${pod.metadata.name}" cannot start: ${describePod(pod)}`;
  throw new TroupeError('BAD_REQUEST', message);
}
