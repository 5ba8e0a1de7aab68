// The `why` verb, which explains a pod's placement. It reports each node's current filter result and score from this
// host's view, and the decision made at binding. It is read-only and sends nothing to nodes.
//
// In the report, `answered` is a node's refusal, and `couldMakeRoom` means that preemption could help on a node.

import { idOfKey, keyOf } from '../../messaging/identity.ts';
import type { NodeVerdict, PlacementReport, SchedulingDecision } from '../../schemas/placement-report.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { notFound } from '../../schemas/qualified-resource.ts';
import { timestamp } from '../../schemas/time.ts';
import type { KindVerb } from '../resources/index.ts';
import { type ActorRecord, decodeRecord, type View } from '../runtime/index.ts';
import type { PodContext } from './context.ts';
import { type NodeTable, nodeTableOf } from './node-table.ts';
import { disruptionBudgetsIn, PREEMPTION_DISABLED } from './preemption.ts';
import { podInfoOf } from './scheduling/parse-pod.ts';
import type { PodInfo } from './scheduling/pod-info.ts';
import { type NodeRanking, rankNodes, scoresByPlugin } from './scheduling/ranking.ts';
import { podPriorityOf, unschedulableMessage } from './scheduling/refusals.ts';
import { type SchedulerSnapshot, withoutPods } from './scheduling/scheduler-snapshot.ts';
import { type Budget, victimsOn } from './scheduling/victims.ts';
import { schedulingHoldReason } from './scheduling-hold.ts';

export const explainPlacement: KindVerb = async (id, _body, { bucket, view }): Promise<PlacementReport> => {
  await view.freshness.confirm();
  const entry = await bucket.get(keyOf(id));
  if (entry?.operation !== 'put') throw notFound(id);
  return buildPlacementReport(decodeRecord<'pods'>(entry.value, entry.key), view);
};

function buildPlacementReport({ object, actor }: ActorRecord<Pod>, view: View): PlacementReport {
  const { name, namespace = '', uid = '' } = object.metadata;
  const { hasUserNodeName, ...context } = actor.context as Partial<PodContext>;
  const table = nodeTableOf(view);
  const self = table.placed.get(keyOf({ plural: 'pods', namespace, name }));
  // Evaluate the pod as if it were unbound, and free to use any node unless the user set `nodeName`.
  const { nodeName: bound, ...unbound } = podInfoOf(object);
  const podInfo: PodInfo =
    hasUserNodeName || context.scheduledAt === undefined ? { ...unbound, nodeName: bound } : unbound;
  const snapshot = withoutPods(table, self ? [self] : []);
  const ranking = rankNodes(podInfo, snapshot);
  const nodeRefusals = actor.value === 'unschedulable' ? context.nodeRefusals : undefined;
  return {
    apiVersion: 'troupe.dev/v1',
    kind: 'PlacementReport',
    metadata: { name, namespace, uid },
    phase: object.status?.phase ?? 'Pending',
    state: String(actor.value),
    ...(bound && { nodeName: bound }),
    ...(context.nominated && !bound && { nominatedNodeName: context.nominated }),
    message:
      schedulingHoldReason(object) ?? context.schedulingFailure ?? availabilityMessage(object, ranking),
    ...(context.scheduledAt !== undefined && { decided: storedDecision(context) }),
    nodes: verdicts(podInfo, snapshot, ranking, nodeRefusals).map((verdict) =>
      verdict.couldMakeRoom ? withVictims(verdict, podInfo, table, disruptionBudgetsIn(view)) : verdict,
    ),
  };
}

function availabilityMessage(pod: Pod, { ranked, refused }: NodeRanking): string {
  if (ranked.length === 0)
    return unschedulableMessage(
      refused,
      podPriorityOf(pod).preemptionPolicy === 'Never' ? { preemptionMessage: PREEMPTION_DISABLED } : {},
    );
  return `${ranked.length}/${ranked.length + refused.size} nodes are available`;
}

function storedDecision({ scheduledAt = 0, decision }: Partial<PodContext>): SchedulingDecision {
  return { at: timestamp(scheduledAt), ...(decision ?? { nodes: 0, fit: 0, scores: {} }) };
}

function withVictims(verdict: NodeVerdict, pod: PodInfo, table: NodeTable, budgets: Budget[]): NodeVerdict {
  const node = table.node(verdict.name);
  const podsOnNode = [...table.podsOn(verdict.name)].filter(({ uid }) => uid !== pod.uid);
  const found = node && victimsOn(pod, table, node, podsOnNode, budgets);
  const names = found?.victims.map(({ key }) => {
    const { namespace, name } = idOfKey(key);
    return `${namespace}/${name}`;
  });
  return names ? { ...verdict, victims: names } : verdict;
}

/** Lists feasible nodes by descending score, then the others by name. */
function verdicts(
  podInfo: PodInfo,
  snapshot: SchedulerSnapshot,
  { ranked, refused }: NodeRanking,
  nodeRefusals: Readonly<Record<string, readonly string[]>> | undefined,
): NodeVerdict[] {
  const parts = scoresByPlugin(
    podInfo,
    snapshot,
    ranked.map(({ node }) => node),
  );
  const feasible = ranked.map(({ node, score }) => ({
    name: node.name,
    fits: true,
    reasons: [],
    score: Math.round(score),
    scores: Object.fromEntries(
      Object.entries(parts.get(node.name) ?? {}).map(([name, part]) => [name, Math.round(part)]),
    ),
    ...(nodeRefusals?.[node.name] && { answered: [...nodeRefusals[node.name]!] }),
  }));
  const others = [...refused]
    .map(([name, { reasons, isResolvable }]) => ({
      name,
      fits: false,
      reasons: [...reasons],
      couldMakeRoom: isResolvable,
    }))
    .sort((left, right) => (left.name < right.name ? -1 : 1));
  return [...feasible, ...others];
}
