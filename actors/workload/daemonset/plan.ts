// Plans a DaemonSet from its pods and the nodes: where to create pods, which pods to delete, and its status counts.
// Pure.
//
// A node gets a new pod only after its previous pod is gone, unless `maxSurge` allows both to run together. Outdated
// pods that are unavailable serve no traffic, so they are replaced first and without limit.

import { shareOf } from '../../../schemas/share.ts';
import type { DaemonSet, DaemonSetSpec } from '../../../schemas/workload/daemon-set.ts';
import { generatedName } from '../../kernel/api/naming.ts';
import type { Fit, PodSeen, PodsSeen } from '../revisioned-set/events.ts';
import { templateHash } from '../revisioned-set/hash.ts';
import type { Strategy } from '../revisioned-set/machine.ts';
import { Look, NOTHING_YET, type Plan, type UpkeepContext } from '../revisioned-set/plan.ts';

/** Node counts for the DaemonSet's status. */
export interface Tally {
  readonly desired: number;
  readonly current: number;
  readonly misscheduled: number;
  readonly ready: number;
  readonly available: number;
  readonly updated: number;
}

/** Each pending creation stores the name of its node. */
export interface DaemonContext extends UpkeepContext<string> {
  readonly object: DaemonSet;
  readonly tally: Tally;
}

const NO_NODES: Tally = { desired: 0, current: 0, misscheduled: 0, ready: 0, available: 0, updated: 0 };
export const FIRST_CONTEXT = { ...NOTHING_YET, tally: NO_NODES };

interface Post {
  readonly node: string;
  readonly fit: Fit;
  /** Number of pods that exist or were requested on the node, including terminating ones. */
  readonly count: number;
  /** The remaining pods, oldest first: those with an outdated template, and those with the current one. */
  readonly old: readonly PodSeen[];
  readonly fresh: readonly PodSeen[];
}

export const strategy: Strategy<DaemonContext> = {
  id: 'daemonset',
  initial: FIRST_CONTEXT,
  plan: planOf,
  isComplete({ object, tally }) {
    const { type } = object.spec!.updateStrategy ?? {};
    return tally.available === tally.desired && (type === 'OnDelete' || tally.updated === tally.desired);
  },
};

export function planOf(before: DaemonContext, seen: PodsSeen, at: number): Plan<DaemonContext> {
  const { metadata, spec } = before.object;
  const look = new Look(before, seen, at);
  const template = templateHash(before.object);
  const posts = postsOf(seen, template, look);
  const bounds = boundsOf(spec!, posts.filter(isWanted).length);
  look.endFailed(({ node }) => node);
  for (const post of posts) for (const pod of surplusOn(post, bounds, look)) look.end(pod);
  if (bounds.isRolling) renew(posts, bounds, look);
  const empty = posts.filter((post) => isWanted(post) && post.count === 0);
  for (const { node } of [...empty, ...besideOld(posts, bounds, look)].slice(0, look.room)) {
    const nameOf = (number: number) => generatedName(`${metadata.name}-`, `${metadata.uid}/${number}`);
    look.make(nameOf, () => node);
  }
  const tally = tallyOf(posts, look);
  return { context: { object: before.object, ...look.context, tally }, ...look.dueAt };
}

const isWanted = ({ fit }: Post) => fit === 'runs';

interface Bounds {
  readonly isRolling: boolean;
  readonly surge: number;
  readonly unavailable: number;
}

function boundsOf({ updateStrategy = {} }: DaemonSetSpec, desired: number): Bounds {
  const { maxSurge = 0, maxUnavailable = 1 } = updateStrategy.rollingUpdate ?? {};
  if (updateStrategy.type === 'OnDelete') return { isRolling: false, surge: 0, unavailable: 0 };
  const surge = shareOf(maxSurge, desired, 'up');
  return { isRolling: true, surge, unavailable: shareOf(maxUnavailable, desired, 'up') };
}

function postsOf({ nodes = {}, pods }: PodsSeen, template: string, look: Look<string>): Post[] {
  const there = new Map<string, PodSeen[]>();
  for (const pod of pods) there.set(pod.node, [...(there.get(pod.node) ?? []), pod]);
  const asked = new Set(Object.values(look.making));
  const byAge = (left: PodSeen, right: PodSeen) =>
    left.createdAt - right.createdAt || (left.uid < right.uid ? -1 : 1);
  return Object.entries(nodes).map(([node, fit]) => {
    const mine = there.get(node) ?? [];
    const staying = mine.filter((pod) => look.stays(pod)).sort(byAge);
    return {
      node,
      fit,
      count: mine.length + (asked.has(node) ? 1 : 0),
      old: staying.filter((pod) => pod.template !== template),
      fresh: staying.filter((pod) => pod.template === template),
    };
  });
}

/** Returns the excess pods on a node: all of them if the node must not run one, or else the duplicates. */
function surplusOn({ fit, old, fresh }: Post, { surge }: Bounds, look: Look<string>): readonly PodSeen[] {
  if (fit === 'bars') return [...old, ...fresh];
  const doubles = [...old.slice(1), ...fresh.slice(1)];
  const [former, next] = [old[0], fresh[0]];
  if (!former || !next) return doubles;
  if (look.isUp(next)) return [...doubles, former];
  return surge > 0 ? doubles : [...doubles, next];
}

/** Deletes outdated pods. Available ones are deleted only as far as `maxUnavailable` allows. */
function renew(posts: readonly Post[], { unavailable }: Bounds, look: Look<string>): void {
  const isServed = ({ old, fresh }: Post) => [...old, ...fresh].some((pod) => look.isUp(pod));
  let spare = unavailable - posts.filter((post) => isWanted(post) && !isServed(post)).length;
  for (const { old } of posts.filter(isWanted)) {
    const pod = old.find((one) => look.stays(one));
    if (!pod) continue;
    const isUp = look.isUp(pod);
    if (isUp && spare <= 0) continue;
    if (isUp) spare -= 1;
    look.end(pod);
  }
}

/** Returns the nodes on which `maxSurge` allows a new pod next to an available old one. */
function besideOld(posts: readonly Post[], { surge }: Bounds, look: Look<string>): readonly Post[] {
  const doubled = posts.filter(({ count }) => count > 1).length;
  const isAlone = ({ count, old }: Post) => count === 1 && old.some((pod) => look.isUp(pod));
  return posts.filter((post) => isWanted(post) && isAlone(post)).slice(0, Math.max(0, surge - doubled));
}

/** If a node has two pods, the older one counts, as in Kubernetes. */
function tallyOf(posts: readonly Post[], look: Look<string>): Tally {
  const wanted = posts.filter(isWanted);
  const first = wanted.flatMap(({ old, fresh }) => old[0] ?? fresh[0] ?? []);
  const has = (post: Post) => post.old.length + post.fresh.length > 0;
  return {
    desired: wanted.length,
    current: wanted.filter(({ count }) => count > 0).length,
    misscheduled: posts.filter((post) => !isWanted(post) && has(post)).length,
    ready: first.filter((pod) => look.stays(pod) && pod.readySince > 0).length,
    available: first.filter((pod) => look.isUp(pod)).length,
    updated: wanted.filter(({ old, fresh }) => old.length === 0 && fresh.length > 0).length,
  };
}
