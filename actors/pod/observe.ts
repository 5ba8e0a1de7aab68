// The inputs of a Pod's reconcile: the health of its node, the claims of its ephemeral volumes, the queue of
// unschedulable pods, and pod garbage collection. A running pod on a healthy node gets no reconcile message.
//
// The event `pod.place` retries the pod's scheduling.

import type { AnyEventObject } from 'xstate';
import { keyOf } from '../../messaging/identity.ts';
import { sameJson } from '../../schemas/json.ts';
import { type Node, nodeKind } from '../../schemas/node.ts';
import { hasOutOfServiceTaint, noExecuteTaints, readinessIn, taintsIn } from '../../schemas/node-state.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { claimKind } from '../../schemas/volume/claim.ts';
import { nodeEpoch } from '../access/node-authorizer/node-epoch.ts';
import { stateOf } from '../machines/index.ts';
import {
  createObject,
  type ObserveScope,
  outdated,
  readModel,
  summarize,
  type Watch,
  type Write,
} from '../resources/index.ts';
import type { View, ViewEntry } from '../runtime/index.ts';
import { ephemeralClaimFor } from '../volume/claim/ephemeral-claims.ts';
import { claimKey, podClaimsOf } from '../volume/pod-claims.ts';
import type { PodContext } from './context.ts';
import { boundNodeName } from './context-updates.ts';
import type { NodeState } from './events.ts';
import { recheck } from './scheduling/queue/recheck.ts';
import { SchedulingQueue } from './scheduling/queue/scheduling-queue.ts';
import { hasOtherScheduler } from './scheduling-hold.ts';
import { terminatedPods } from './terminated-pods.ts';

type Health = Omit<NodeState, 'type' | 'node'>;

const HEALTHY: Health = { exists: true, ready: true, taints: [] };
const DELETED: Health = { exists: false, ready: false, taints: [] };

const nodeHealthSummary = summarize(({ record: { object } }: ViewEntry<Node>): Health => {
  const { conditions = [] } = object.status ?? {};
  const ready = readinessIn(conditions) === 'True';
  return {
    exists: true,
    ready,
    taints: noExecuteTaints(taintsIn(object)),
    ...(!ready && hasOutOfServiceTaint(object) && { isOutOfService: true }),
  };
});

const queue = readModel((host, notify) => new SchedulingQueue(host, notify));

const ephemeralClaims = (pod: Pod) =>
  podClaimsOf(pod).flatMap(({ claim, template }) => (template ? [claim] : []));

export const WATCHES: readonly Watch[] = [
  {
    kind: nodeKind,
    summary: nodeHealthSummary,
    references: ({ spec }) => (spec?.nodeName ? [spec.nodeName] : []),
  },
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
  const schedulingQueue = queue.of(view);
  if (event || !schedulingQueue.isRecheckDue(key, revision)) return event;
  schedulingQueue.postponeRecheck(key);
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
  if (queue.of(view).isRequeued(key, revision)) return { type: 'pod.place' };
  return nodeChange(context, view) ?? outdated(missingClaims(context.object, view));
}

function nodeChange(context: PodContext, view: View): NodeState | undefined {
  const node = boundNodeName(context.object);
  if (!node || awaitsPinnedNode(context)) return undefined;
  const entry = view.get(keyOf({ plural: nodeKind.plural, namespace: '', name: node }));
  const health = entry ? nodeHealthSummary(entry) : DELETED;
  const { exists, ready, taints, isOutOfService } = context.node ?? HEALTHY;
  if (sameJson(health, { exists, ready, taints, isOutOfService })) return undefined;
  const epoch = entry ? nodeEpoch(view, node) : 0;
  return { type: 'node.state', node, ...health, ...(epoch !== undefined && { epoch }) };
}

/** A user may pin a pod to a node that joins later, so the node affects the pod only once it has answered. */
function awaitsPinnedNode({ object, scheduledAt }: PodContext): boolean {
  if (scheduledAt !== undefined || isTerminalPhase(object.status?.phase)) return false;
  // A binding changes the spec, so a pod of the first generation was created with its node.
  return !hasOtherScheduler(object) || object.metadata.generation === 1;
}

function missingClaims(pod: Pod, view: View): Write[] {
  return ephemeralClaims(pod).flatMap((name) => {
    const key = claimKey(pod.metadata.namespace, name);
    const claim = !view.get(key) && ephemeralClaimFor(pod, key);
    return claim ? [createObject(claimKind, claim)] : [];
  });
}
