// Maps each scheduling failure reason to the kinds of change that can resolve it, like kube-scheduler's queueing hints.
// This avoids retrying every unschedulable pod on every change. Pure.
import type { Refusal } from './refusals.ts';

/**
 * - `node`: a node is added, or its spec, labels, taints or allocatable resources change.
 * - `room`: a pod leaves a node, or a reservation is released.
 * - `pods`: other pods are added, removed or relabelled.
 * - `namespaces`: namespace labels change.
 * - `volumes`: volumes, claims or StorageClasses are added, removed or changed.
 */
export const QUEUEING_HINTS = ['node', 'room', 'pods', 'namespaces', 'volumes'] as const;
export type QueueingHint = (typeof QUEUEING_HINTS)[number];

const BY_REASON: readonly (readonly [RegExp, readonly QueueingHint[]])[] = [
  [/^Insufficient |^Too many pods|have free ports/, ['node', 'room']],
  [/ReadWriteOncePod|exclusively attached/, ['node', 'pods', 'volumes']],
  [/PVC|persistent ?volume|volume node affinity/i, ['node', 'volumes']],
  [/affinity rules/, ['node', 'pods', 'namespaces']],
  [/topology spread constraints/, ['node', 'pods']],
  [/were unschedulable|untolerated taint|node affinity\/selector|requested node name/, ['node']],
  [/did not answer|were not asked yet/, ['node', 'room']],
];

/** Returns the hints for these refusals. An unknown reason matches every kind of change. */
export function queueingHintsFor(refusals: Iterable<Refusal>): QueueingHint[] {
  const hints = new Set<QueueingHint>(['node']);
  for (const reason of new Set([...refusals].flatMap(({ reasons }) => reasons))) {
    const [, known = QUEUEING_HINTS] = BY_REASON.find(([pattern]) => pattern.test(reason)) ?? [];
    for (const hint of known) hints.add(hint);
  }
  return QUEUEING_HINTS.filter((hint) => hints.has(hint));
}
