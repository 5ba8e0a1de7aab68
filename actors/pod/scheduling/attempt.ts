// The decisions of one scheduling attempt: which nodes are offered the pod, and which result the Pod's machine gets.
// They read the node table and the view, change neither, and do no I/O. The `place` effect sends the offers.
import type { View } from '../../kernel/store/view.ts';
import type { Decision } from '../events.ts';
import type { NodeTable } from '../node-table.ts';
import { keptNomination, planOf } from '../preemption.ts';
import { type Choice, choose } from './choose.ts';
import { helpsAgainst } from './helps.ts';
import { answered, explain, type Rank, type Refusal, reasonsOf, wontTake } from './refusals.ts';
import type { Wanted } from './wanted.ts';

/** Nodes tried in one scheduling attempt. */
const OFFERS = 5;
/** Limit, in characters, on the stored reasons why other nodes were filtered out. */
const REASONS_KEPT = 1_024;

export interface Attempt {
  readonly pod: Wanted;
  /** Its `ranked` nodes are offered the pod in order, until one accepts. */
  readonly choice: Choice;
}

/** The reasons of the nodes that rejected an offer, in the order of the offers. */
export type Rejections = ReadonlyMap<string, readonly string[]>;

export function planAttempt(pod: Wanted, table: NodeTable): Attempt {
  return { pod, choice: choose(pod, table, OFFERS) };
}

/** The result when `node` accepted its offer. */
export function scheduledResult({ choice }: Attempt, rejections: Rejections, node: string) {
  return { type: 'pod.granted', node, decision: decisionOf(choice, refusalsOf(choice, rejections)) } as const;
}

/** The result when no node accepted: the reasons, and the preemption that would make room. */
export function unschedulableResult(
  { pod, choice }: Attempt,
  rejections: Rejections,
  { rank, table, view }: { readonly rank: Rank; readonly table: NodeTable; readonly view: View },
) {
  const { ranked, fitting, refused } = choice;
  const refusals = refusalsOf(choice, rejections);
  for (const { name } of fitting) {
    if (!refusals.has(name)) refusals.set(name, wontTake('node(s) were not asked yet'));
  }
  // A node that seemed to fit and rejected the pod may have room in a moment, so no new preemption is planned.
  const plan = ranked.length > 0 ? keptNomination(pod, table) : planOf(pod, rank, refused, table, view);
  const { nominated } = plan;
  const victims = plan.victims?.map(({ key, uid }) => ({ key, uid }));
  return {
    type: 'pod.unplaced' as const,
    message: explain(refusals, plan),
    asked: Object.fromEntries(rejections),
    helpedBy: helpsAgainst(refusals.values()),
    ...(nominated && { nominated }),
    ...(victims && { victims }),
  };
}

/** The nodes that the filters excluded, and those that rejected an offer. */
function refusalsOf({ refused }: Choice, rejections: Rejections): Map<string, Refusal> {
  const refusals = new Map(refused);
  for (const [node, reasons] of rejections) refusals.set(node, answered(reasons));
  return refusals;
}

/** Summarizes the scheduling decision. The summary is small, since every Pod record stores it. */
function decisionOf(
  { ranked, fitting, refused: first }: Choice,
  refused: ReadonlyMap<string, Refusal>,
): Decision {
  const best = ranked.map(({ node, score }) => [node.name, Math.round(score)]);
  const isAll = refused.size === 0;
  return {
    nodes: fitting.length + first.size,
    fit: fitting.length,
    scores: Object.fromEntries(best),
    ...(!isAll && { refused: reasonsOf(refused.values()).slice(0, REASONS_KEPT) }),
  };
}
