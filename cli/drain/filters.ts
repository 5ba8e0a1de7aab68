// Decides which pods a drain evicts, which it skips, and which block it, with kubectl's rules and messages. Pure.

import { controllerOf } from '../../schemas/owner.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';

export interface FilterOptions {
  readonly ignoreDaemonsets: boolean;
  readonly deleteEmptydirData: boolean;
  readonly force: boolean;
}

interface Verdict {
  readonly evict: boolean;
  readonly warning?: string;
  readonly error?: string;
}

export interface DrainSelection {
  readonly evictable: readonly Pod[];
  /** `ignoring DaemonSet-managed Pods: a/b; …`, or empty. */
  readonly warnings: string;
  /** `cannot delete Pods that declare no controller (use --force to override): a/b`. */
  readonly errors: readonly string[];
}

const EVICT: Verdict = { evict: true };
const MIRROR = 'kubernetes.io/config.mirror';

/** Applied in order. The first filter that keeps a pod decides; otherwise the last filter does. */
const FILTERS: readonly ((pod: Pod, options: FilterOptions) => Verdict)[] = [
  ({ metadata }) => ({ evict: metadata.annotations?.[MIRROR] === undefined }),
  (pod, { ignoreDaemonsets }) => {
    if (controllerOf(pod)?.kind !== 'DaemonSet' || isTerminal(pod)) return EVICT;
    if (ignoreDaemonsets) return { evict: false, warning: 'ignoring DaemonSet-managed Pods' };
    return { evict: false, error: 'DaemonSet-managed Pods (use --ignore-daemonsets to ignore)' };
  },
  (pod, { deleteEmptydirData }) => {
    const isLocal = pod.spec?.volumes?.some(({ emptyDir }) => emptyDir !== undefined) === true;
    if (!isLocal || isTerminal(pod)) return EVICT;
    if (deleteEmptydirData) return { evict: true, warning: 'deleting Pods with local storage' };
    return { evict: false, error: 'Pods with local storage (use --delete-emptydir-data to override)' };
  },
  (pod, { force }) => {
    if (controllerOf(pod) !== undefined || isTerminal(pod)) return EVICT;
    if (force) return { evict: true, warning: 'deleting Pods that declare no controller' };
    return { evict: false, error: 'Pods that declare no controller (use --force to override)' };
  },
];

export function selectPodsToDrain(pods: readonly Pod[], options: FilterOptions): DrainSelection {
  const evictable: Pod[] = [];
  const warnings = new Map<string, string[]>();
  const errors = new Map<string, string[]>();
  for (const pod of pods) {
    const { evict, warning, error } = applyFilters(pod, options);
    if (evict) evictable.push(pod);
    const name = `${pod.metadata.namespace}/${pod.metadata.name}`;
    if (warning) warnings.set(warning, [...(warnings.get(warning) ?? []), name]);
    if (error) errors.set(error, [...(errors.get(error) ?? []), name]);
  }
  const listed = ([text, names]: [string, string[]]) => `${text}: ${names.join(', ')}`;
  return {
    evictable,
    warnings: [...warnings].map(listed).join('; '),
    errors: [...errors].map((entry) => `cannot delete ${listed(entry)}`),
  };
}

function applyFilters(pod: Pod, options: FilterOptions): Verdict {
  let verdict = EVICT;
  for (const filter of FILTERS) {
    verdict = filter(pod, options);
    if (!verdict.evict) break;
  }
  return verdict;
}

function isTerminal({ status }: Pod): boolean {
  return isTerminalPhase(status?.phase);
}
