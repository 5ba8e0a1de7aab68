// Selects the containers whose logs `troupe logs` prints: one or all containers of a named pod, of one pod of a Service
// or workload, or of every pod that a selector matches. Uses kubectl's error messages.
import type { Client } from '../../client/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { UsageError } from '../errors.ts';
import { chooseContainer } from '../pods.ts';
import { parseSelections } from '../resources.ts';
import { parsePodRunningTimeout, rankSelectedPods, selectsPods } from '../services/pods.ts';
import type { Session } from '../session.ts';
import type { LogsFlags } from './options.ts';

export interface LogSource {
  readonly pod: Pod;
  readonly container: string;
}

const EXPECTED =
  "expected 'logs [-f] [-p] (POD | TYPE/NAME) [-c CONTAINER]'.\n" +
  'POD or TYPE/NAME is a required argument for the logs command';

export interface LogTarget {
  /** Undefined if a selector is used. */
  readonly name?: string;
  /** The kind of the named object if it selects pods. Undefined if the name is a pod's. */
  readonly plural?: string;
  readonly container?: string;
}

export function parseLogTarget(args: readonly string[], flags: LogsFlags): LogTarget {
  const [first, second, ...more] = args;
  if (flags.selector !== undefined && first !== undefined) {
    throw new UsageError('only a selector (-l) or a POD name is allowed', 'logs');
  }
  if ((!first && flags.selector === undefined) || more.length > 0) throw new UsageError(EXPECTED, 'logs');
  if (second !== undefined && flags.container !== undefined) {
    throw new UsageError('only one of -c or an inline [CONTAINER] arg is allowed', 'logs');
  }
  const container = flags.container ?? second;
  if (flags.allContainers && container !== undefined) {
    const reason = `--all-containers=true should not be specified with container name "${container}"`;
    throw new UsageError(reason, 'logs');
  }
  if (first === undefined || !first.includes('/')) return { name: first, container };
  const [selection] = parseSelections([first], 'logs');
  const { kind, names } = selection!;
  const { plural } = kind;
  if (plural === 'pods') return { name: names[0]!, container };
  if (selectsPods(plural)) return { name: names[0]!, container, plural };
  throw new UsageError(`cannot get the logs from ${plural}: only pods have logs`);
}

/** Resolves the target to pods, sorted by name. */
export async function findLogPods(
  session: Session,
  client: Client,
  target: LogTarget,
  flags: LogsFlags,
): Promise<Pod[]> {
  const { namespace } = session;
  if (target.plural) {
    const object = await client.get(target.plural, `${namespace}/${target.name}`);
    return [await pickSelectedPod(session, client, object, flags)];
  }
  if (target.name !== undefined) return [(await client.get('pods', `${namespace}/${target.name}`)) as Pod];
  const { items } = await client.list('pods', { namespace, labelSelector: flags.selector });
  return items as Pod[];
}

async function pickSelectedPod(
  session: Session,
  client: Client,
  object: KubeObject,
  flags: LogsFlags,
): Promise<Pod> {
  const pods = await rankSelectedPods(
    session,
    client,
    object,
    'get the logs of',
    parsePodRunningTimeout(flags),
  );
  const [best] = pods;
  if (pods.length > 1) session.warn(`Found ${pods.length} pods, using pod/${best!.metadata.name}`);
  return best!;
}

export function listLogSources(
  session: Session,
  pods: readonly Pod[],
  target: LogTarget,
  all: boolean,
): LogSource[] {
  return pods.flatMap((pod) => {
    if (all) return containerNames(pod).map((container) => ({ pod, container }));
    return [{ pod, container: chooseContainer(session, pod, target.container) }];
  });
}

/** Lists container names in the order in which they run, init containers first. */
function containerNames({ spec }: Pod): string[] {
  return [
    ...(spec?.initContainers ?? []),
    ...(spec?.containers ?? []),
    ...(spec?.ephemeralContainers ?? []),
  ].map(({ name }) => name);
}
