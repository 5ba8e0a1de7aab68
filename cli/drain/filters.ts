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
  readonly leaves: boolean;
  readonly warning?: string;
  readonly error?: string;
}

export interface Sorted {
  readonly leaving: readonly Pod[];
  /** `ignoring DaemonSet-managed Pods: a/b; …`, or empty. */
  readonly warnings: string;
  /** `cannot delete Pods that declare no controller (use --force to override): a/b`. */
  readonly errors: readonly string[];
}

const LEAVES: Verdict = { leaves: true };
const MIRROR = 'kubernetes.io/config.mirror';

/** Applied in order. The first filter that keeps a pod decides; otherwise the last filter does. */
const FILTERS: readonly ((pod: Pod, options: FilterOptions) => Verdict)[] = [
  ({ metadata }) => ({ leaves: metadata.annotations?.[MIRROR] === undefined }),
  (pod, { ignoreDaemonsets }) => {
    if (controllerOf(pod)?.kind !== 'DaemonSet' || hasEnded(pod)) return LEAVES;
    if (ignoreDaemonsets) return { leaves: false, warning: 'ignoring DaemonSet-managed Pods' };
    return { leaves: false, error: 'DaemonSet-managed Pods (use --ignore-daemonsets to ignore)' };
  },
  (pod, { deleteEmptydirData }) => {
    const isLocal = pod.spec?.volumes?.some(({ emptyDir }) => emptyDir !== undefined) === true;
    if (!isLocal || hasEnded(pod)) return LEAVES;
    if (deleteEmptydirData) return { leaves: true, warning: 'deleting Pods with local storage' };
    return { leaves: false, error: 'Pods with local storage (use --delete-emptydir-data to override)' };
  },
  (pod, { force }) => {
    if (controllerOf(pod) !== undefined || hasEnded(pod)) return LEAVES;
    if (force) return { leaves: true, warning: 'deleting Pods that declare no controller' };
    return { leaves: false, error: 'Pods that declare no controller (use --force to override)' };
  },
];

export function sortPods(pods: readonly Pod[], options: FilterOptions): Sorted {
  const leaving: Pod[] = [];
  const warnings = new Map<string, string[]>();
  const errors = new Map<string, string[]>();
  for (const pod of pods) {
    const { leaves, warning, error } = verdictOn(pod, options);
    if (leaves) leaving.push(pod);
    const name = `${pod.metadata.namespace}/${pod.metadata.name}`;
    if (warning) warnings.set(warning, [...(warnings.get(warning) ?? []), name]);
    if (error) errors.set(error, [...(errors.get(error) ?? []), name]);
  }
  const listed = ([text, names]: [string, string[]]) => `${text}: ${names.join(', ')}`;
  return {
    leaving,
    warnings: [...warnings].map(listed).join('; '),
    errors: [...errors].map((entry) => `cannot delete ${listed(entry)}`),
  };
}

function verdictOn(pod: Pod, options: FilterOptions): Verdict {
  let verdict = LEAVES;
  for (const filter of FILTERS) {
    verdict = filter(pod, options);
    if (!verdict.leaves) break;
  }
  return verdict;
}

function hasEnded({ status }: Pod): boolean {
  return isTerminalPhase(status?.phase);
}
