// Selects the pod and container for commands such as `exec`, `attach` and `cp`, with kubectl's messages.

import { type Client, containerNamesOf } from '../client/index.ts';
import type { Pod } from '../schemas/pod/kind.ts';
import { isTerminalPhase } from '../schemas/pod/phase.ts';
import { UsageError } from './errors.ts';
import type { Session } from './session.ts';

/**
 * Gets a pod, and throws if it has completed. `verb` is the verb in `cannot exec into a container in a completed pod`.
 */
export async function getActivePod(client: Client, path: string, verb: string): Promise<Pod> {
  const pod = (await client.get('pods', path)) as Pod;
  const phase = pod.status?.phase;
  if (!isTerminalPhase(phase)) return pod;
  throw new UsageError(`cannot ${verb} a container in a completed pod; current phase is ${phase}`);
}

/** Returns the named container or the pod's default one. Prints a notice if it chose the default among several. */
export function chooseContainer(
  session: Session,
  pod: Pod,
  requested: string | undefined,
  isQuiet = false,
): string {
  const { all, default: chosen } = containerNamesOf(pod);
  const name = requested ?? chosen;
  if (name === undefined || !all.includes(name)) {
    throw new UsageError(`container ${name} is not valid for pod ${pod.metadata.name}`);
  }
  if (requested === undefined && all.length > 1 && !isQuiet) {
    const inits = new Set((pod.spec?.initContainers ?? []).map((each) => each.name));
    const listed = all.map((each) => (inits.has(each) ? `${each} (init)` : each));
    session.warn(`Defaulted container "${name}" out of: ${listed.join(', ')}`);
  }
  return name;
}
