// The inputs of a Pod's reconcile: the health of its node, the claims of its ephemeral volumes, the queue of
// unschedulable pods, and pod garbage collection. A running pod on a healthy node gets no reconcile message.

import type { AnyEventObject } from 'xstate';
import { keyOf } from '../../messaging/identity.ts';
import { type Node, nodeKind } from '../../schemas/node.ts';
import { expelling, readinessIn, taintsIn } from '../../schemas/node-state.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { sameJson } from '../../schemas/same-json.ts';
import { claimKind } from '../../schemas/volume/claim.ts';
import type { ObserveScope } from '../kernel/dispatch/observation.ts';
import { readModel } from '../kernel/dispatch/read-model.ts';
import { summarize } from '../kernel/dispatch/view-index.ts';
import type { Watch } from '../kernel/dispatch/watch.ts';
import { createObject, outdated, type Write } from '../kernel/dispatch/writes.ts';
import { stateOf } from '../kernel/store/record.ts';
import type { View } from '../kernel/store/view.ts';
import type { ViewEntry } from '../kernel/store/view-entry.ts';
import { claimFor } from '../volume/claim/owned.ts';
import { claimKey, claimsOf } from '../volume/uses.ts';
import type { NodeState } from './events.ts';
import { nodeOf } from './known.ts';
import type { PodContext } from './machine.ts';
import { recheck } from './scheduling/queue/recheck.ts';
import { Waker } from './scheduling/queue/waker.ts';
import { terminatedPods } from './terminated-pods.ts';

type Health = Omit<NodeState, 'type' | 'node'>;

const HEALTHY: Health = { exists: true, ready: true, taints: [] };
const DELETED: Health = { exists: false, ready: false, taints: [] };

const healthOf = summarize(({ record: { object } }: ViewEntry<Node>): Health => {
  const { conditions = [] } = object.status ?? {};
  return { exists: true, ready: readinessIn(conditions) === 'True', taints: expelling(taintsIn(object)) };
});

const queue = readModel((host, notify) => new Waker(host, notify));

const ephemeralClaims = (pod: KubeObject) =>
  claimsOf(pod).flatMap(({ claim, template }) => (template ? [claim] : []));

export const WATCHES: readonly Watch[] = [
  { kind: nodeKind, summary: healthOf, references: ({ spec }) => (spec?.nodeName ? [spec.nodeName] : []) },
  { kind: claimKind, summary: () => 'exists', references: ephemeralClaims },
  queue,
  terminatedPods,
];

export function needsReconcile({ key, revision, record }: ViewEntry, view: View): boolean {
  if (queue.of(view).isRecheckDue(key, revision)) return true;
  return eventFor(key, revision, stateOf(record).context, view) !== undefined;
}

export function observePod({
  self,
  revision,
  context,
  view,
}: ObserveScope<PodContext>): AnyEventObject | undefined {
  const key = keyOf(self);
  const event = eventFor(key, revision, context, view);
  const waker = queue.of(view);
  if (event || !waker.isRecheckDue(key, revision)) return event;
  waker.postponeRecheck(key);
  return recheck(context, view);
}

function eventFor(
  key: string,
  revision: number,
  context: PodContext,
  view: View,
): AnyEventObject | undefined {
  const deletion = terminatedPods.of(view).deletionOf(key);
  if (deletion) return deletion;
  if (queue.of(view).isWoken(key, revision)) return { type: 'pod.place' };
  return nodeChange(context, view) ?? outdated(missingClaims(context.object, view));
}

/** A pod that a user pinned to a node is not affected by that node until it is bound. */
function nodeChange({ object, scheduledAt, node: known }: PodContext, view: View): NodeState | undefined {
  const node = nodeOf(object);
  if (!node || scheduledAt === undefined) return undefined;
  const entry = view.get(keyOf({ plural: nodeKind.plural, namespace: '', name: node }));
  const health = entry ? healthOf(entry) : DELETED;
  const { exists, ready, taints } = known ?? HEALTHY;
  return sameJson(health, { exists, ready, taints }) ? undefined : { type: 'node.state', node, ...health };
}

function missingClaims(pod: KubeObject, view: View): Write[] {
  return ephemeralClaims(pod).flatMap((name) => {
    const key = claimKey(pod.metadata.namespace, name);
    const claim = !view.get(key) && claimFor(pod, key);
    return claim ? [createObject(claimKind, claim)] : [];
  });
}
