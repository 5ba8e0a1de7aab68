// Which kinds of change can help a pod that no node takes: a hint for each reason there is against it, so that the
// many that wait are not all looked at for everything that happens. Pure.
import type { Refusal } from './refusals.ts';

/**
 * `node`: one comes, or its spec, labels, taints or allocatable change. `room`: a pod leaves a node, or a promise is
 * taken back. `pods`: other pods come, go, or have other labels. `namespaces`: their labels change. `volumes`: volumes,
 * claims or classes come, go or change.
 */
export const HELPS = ['node', 'room', 'pods', 'namespaces', 'volumes'] as const;
export type Help = (typeof HELPS)[number];

const BY_REASON: readonly (readonly [RegExp, readonly Help[]])[] = [
  [/^Insufficient |^Too many pods|have free ports/, ['node', 'room']],
  [/ReadWriteOncePod|exclusively attached/, ['node', 'pods', 'volumes']],
  [/PVC|persistent ?volume|volume node affinity/i, ['node', 'volumes']],
  [/affinity rules/, ['node', 'pods', 'namespaces']],
  [/topology spread constraints/, ['node', 'pods']],
  [/were unschedulable|untolerated taint|node affinity\/selector|requested node name/, ['node']],
  [/did not answer|were not asked yet/, ['node', 'room']],
];

/** What can help against all this; a reason of which nothing is known may be helped by anything. */
export function helpsAgainst(refusals: Iterable<Refusal>): Help[] {
  const helps = new Set<Help>(['node']);
  for (const reason of new Set([...refusals].flatMap(({ reasons }) => reasons))) {
    const [, known = HELPS] = BY_REASON.find(([pattern]) => pattern.test(reason)) ?? [];
    for (const help of known) helps.add(help);
  }
  return HELPS.filter((help) => helps.has(help));
}
