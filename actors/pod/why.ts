// The `why` verb, which explains a pod's placement. It reports each node's current filter result and score from this
// host's view, and the decision made at binding. It is read-only and sends nothing to nodes.

import { idOfKey, keyOf } from '../../messaging/identity.ts';
import type { Decided, NodeVerdict, PlacementReport } from '../../schemas/placement-report.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { timestamp } from '../../schemas/time.ts';
import { notFound } from '../kernel/api/verbs.ts';
import type { OwnVerb } from '../kernel/registry/definition.ts';
import { type ActorRecord, decodeRecord } from '../kernel/store/record.ts';
import type { View } from '../kernel/store/view.ts';
import { heldBecause } from './held.ts';
import type { PodContext } from './machine.ts';
import { type NodeTable, nodeTableOf } from './node-table.ts';
import { budgetsOf, NEVER } from './preemption.ts';
import { type Choice, choose, scoreParts } from './scheduling/choose.ts';
import { explain, rankOf } from './scheduling/refusals.ts';
import { type Scene, without } from './scheduling/scene.ts';
import { type Budget, victimsOn } from './scheduling/victims.ts';
import { type Wanted, wantedOf } from './scheduling/wanted.ts';

export const whyPlaced: OwnVerb = async (id, _body, { bucket, view }): Promise<PlacementReport> => {
  await view.freshness.confirm();
  const entry = await bucket.get(keyOf(id));
  if (entry?.operation !== 'put') throw notFound(id);
  return reportOf(decodeRecord(entry.value, entry.key) as ActorRecord<Pod>, view);
};

function reportOf({ object, actor }: ActorRecord<Pod>, view: View): PlacementReport {
  const { name, namespace = '', uid = '' } = object.metadata;
  const { pinned, ...context } = actor.context as unknown as PodContext;
  const table = nodeTableOf(view);
  const self = table.placed.get(keyOf({ plural: 'pods', namespace, name }));
  // Evaluate the pod as if it were unbound, and free to use any node unless the user set `nodeName`.
  const { nodeName: bound, ...free } = wantedOf(object);
  const wanted: Wanted = pinned || context.scheduledAt === undefined ? { ...free, nodeName: bound } : free;
  const scene = without(table, self ? [self] : []);
  const choice = choose(wanted, scene);
  const asked = actor.value === 'unschedulable' ? context.asked : undefined;
  return {
    apiVersion: 'troupe.dev/v1',
    kind: 'PlacementReport',
    metadata: { name, namespace, uid },
    phase: object.status?.phase ?? 'Pending',
    state: String(actor.value),
    ...(bound && { nodeName: bound }),
    ...(context.nominated && !bound && { nominatedNodeName: context.nominated }),
    message: heldBecause(object) ?? context.unplaced ?? sentenceOf(object, choice),
    ...(context.scheduledAt !== undefined && { decided: decidedOf(context) }),
    nodes: verdicts(wanted, scene, choice, asked).map((verdict) =>
      verdict.couldMakeRoom ? withVictims(verdict, wanted, table, budgetsOf(view)) : verdict,
    ),
  };
}

function sentenceOf(pod: Pod, { ranked, refused }: Choice): string {
  if (ranked.length === 0)
    return explain(refused, rankOf(pod).preemptionPolicy === 'Never' ? { words: NEVER } : {});
  return `${ranked.length}/${ranked.length + refused.size} nodes are available`;
}

function decidedOf({ scheduledAt = 0, decision }: Partial<PodContext>): Decided {
  return { at: timestamp(scheduledAt), ...(decision ?? { nodes: 0, fit: 0, scores: {} }) };
}

function withVictims(verdict: NodeVerdict, pod: Wanted, table: NodeTable, budgets: Budget[]): NodeVerdict {
  const node = table.node(verdict.name);
  const there = [...table.on(verdict.name)].filter(({ uid }) => uid !== pod.uid);
  const found = node && victimsOn(pod, table, node, there, budgets);
  const names = found?.victims.map(({ key }) => {
    const { namespace, name } = idOfKey(key);
    return `${namespace}/${name}`;
  });
  return names ? { ...verdict, victims: names } : verdict;
}

/** Lists feasible nodes by descending score, then the others by name. */
function verdicts(
  wanted: Wanted,
  scene: Scene,
  { ranked, refused }: Choice,
  asked: Readonly<Record<string, readonly string[]>> | undefined,
): NodeVerdict[] {
  const parts = scoreParts(
    wanted,
    scene,
    ranked.map(({ node }) => node),
  );
  const fitting = ranked.map(({ node, score }) => ({
    name: node.name,
    fits: true,
    reasons: [],
    score: Math.round(score),
    scores: Object.fromEntries(
      Object.entries(parts.get(node.name) ?? {}).map(([name, part]) => [name, Math.round(part)]),
    ),
    ...(asked?.[node.name] && { answered: [...asked[node.name]!] }),
  }));
  const others = [...refused]
    .map(([name, { reasons, isFull }]) => ({
      name,
      fits: false,
      reasons: [...reasons],
      couldMakeRoom: isFull,
    }))
    .sort((left, right) => (left.name < right.name ? -1 : 1));
  return [...fitting, ...others];
}
