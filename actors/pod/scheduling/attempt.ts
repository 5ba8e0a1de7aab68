// The decisions of one scheduling attempt: which nodes are offered the pod, and which result the Pod's machine gets.
// They read the node table and the view, change neither, and do no I/O. The `place` effect sends the offers.
import type { View } from '../../runtime/index.ts';
import type { SchedulingDecision } from '../events.ts';
import type { NodeTable } from '../node-table.ts';
import { planPreemption, retainedNomination } from '../preemption.ts';
import type { PodInfo } from './pod-info.ts';
import { queueingHintsFor } from './queueing-hints.ts';
import { type NodeRanking, rankNodes } from './ranking.ts';
import {
  type PodPriority,
  type Refusal,
  refusalFromReply,
  summarizeRefusals,
  unresolvable,
  unschedulableMessage,
} from './refusals.ts';

/** Nodes tried in one scheduling attempt. */
const MAX_OFFERS_PER_ATTEMPT = 5;
/** Limit, in characters, on the stored reasons why other nodes were filtered out. */
const MAX_REASONS_LENGTH = 1_024;

export interface Attempt {
  readonly pod: PodInfo;
  /** The pod is offered to the `ranked` nodes in order, until one accepts. */
  readonly ranking: NodeRanking;
}

/** The reasons of the nodes that rejected an offer, in the order of the offers. */
export type Rejections = ReadonlyMap<string, readonly string[]>;

export function planAttempt(pod: PodInfo, table: NodeTable): Attempt {
  return { pod, ranking: rankNodes(pod, table, MAX_OFFERS_PER_ATTEMPT) };
}

/** The result when `node` accepted its offer. */
export function scheduledResult({ ranking }: Attempt, rejections: Rejections, node: string) {
  return {
    type: 'pod.granted',
    node,
    decision: summarizeDecision(ranking, refusalsOf(ranking, rejections)),
  } as const;
}

/** The result when no node accepted: the reasons, and the preemption that would make room. */
export function unschedulableResult(
  { pod, ranking }: Attempt,
  rejections: Rejections,
  {
    priority,
    table,
    view,
  }: { readonly priority: PodPriority; readonly table: NodeTable; readonly view: View },
) {
  const { ranked, feasible, refused } = ranking;
  const refusals = refusalsOf(ranking, rejections);
  for (const { name } of feasible) {
    if (!refusals.has(name)) refusals.set(name, unresolvable('node(s) were not asked yet'));
  }
  // A node that seemed to fit and rejected the pod may have room in a moment, so no new preemption is planned.
  const plan =
    ranked.length > 0 ? retainedNomination(pod, table) : planPreemption(pod, priority, refused, table, view);
  const { nominated } = plan;
  const victims = plan.victims?.map(({ key, uid }) => ({ key, uid }));
  return {
    type: 'pod.unplaced' as const,
    message: unschedulableMessage(refusals, plan),
    nodeRefusals: Object.fromEntries(rejections),
    queueingHints: queueingHintsFor(refusals.values()),
    ...(nominated && { nominated }),
    ...(victims && { victims }),
  };
}

/** The nodes that the filters excluded, and those that rejected an offer. */
function refusalsOf({ refused }: NodeRanking, rejections: Rejections): Map<string, Refusal> {
  const refusals = new Map(refused);
  for (const [node, reasons] of rejections) refusals.set(node, refusalFromReply(reasons));
  return refusals;
}

/** Summarizes the scheduling decision. The summary is small, since every Pod record stores it. */
function summarizeDecision(
  { ranked, feasible, refused: first }: NodeRanking,
  refused: ReadonlyMap<string, Refusal>,
): SchedulingDecision {
  const best = ranked.map(({ node, score }) => [node.name, Math.round(score)]);
  const allFit = refused.size === 0;
  return {
    nodes: feasible.length + first.size,
    fit: feasible.length,
    scores: Object.fromEntries(best),
    ...(!allFit && { refused: summarizeRefusals(refused.values()).slice(0, MAX_REASONS_LENGTH) }),
  };
}
