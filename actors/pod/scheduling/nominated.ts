// Determines the nominated pods for which a pod must leave resources free, and builds the snapshot in which they are
// already bound. Pure.
import { selects } from './pod-set.ts';
import type { PodRules } from './rules.ts';
import type { Candidate, Used } from './scene.ts';
import { type Nominated, type Scene, sceneOf } from './scene.ts';
import { addTo, usedWith } from './used.ts';
import type { Wanted } from './wanted.ts';

/**
 * Returns the nominated pods of equal or higher priority, as in kube-scheduler. On its own nominated node, a pod
 * ignores pods of equal priority that were nominated later. Otherwise two pods that do not fit together would block
 * each other.
 */
export function aheadOf(
  pod: Wanted,
  scene: Scene,
  node: string | undefined,
  all: Iterable<Nominated>,
): Nominated[] {
  const own = node !== undefined && node === pod.nominated ? nominationOf(pod, scene) : undefined;
  const since = own?.since ?? Number.POSITIVE_INFINITY;
  const ahead: Nominated[] = [];
  for (const other of all) {
    if (other.uid === pod.uid || other.priority < pod.priority) continue;
    if (other.priority > pod.priority || other.since <= since) ahead.push(other);
  }
  return ahead;
}

export function nominationOf({ uid, nominated }: Wanted, scene: Scene): Nominated | undefined {
  return nominated === undefined ? undefined : scene.nominated(nominated).find((one) => one.uid === uid);
}

/** The resources and host ports of a node that are used, or reserved for nominated pods ahead of this one. */
export function takenOn(pod: Wanted, scene: Scene, { name, used }: Candidate): Used {
  const nominated = scene.nominated(name);
  return nominated.length === 0 ? used : usedWith(used, aheadOf(pod, scene, name, nominated));
}

/** True if nominated pods can affect this pod through more than their resources and host ports. */
export function hasRulesWithNominated(pod: Wanted, scene: Scene): boolean {
  const hasRules = pod.rules !== undefined || pod.spread.length > 0 || pod.claims.length > 0;
  for (const other of scene.allNominated()) if (hasRules || other.rules) return true;
  return false;
}

/** Returns the snapshot that affinity, spread and volume rules would see if these pods were bound. */
export function withNominated(scene: Scene, pods: readonly Nominated[]): Scene {
  if (pods.length === 0) return scene;
  const labelsOf = (namespace: string) => scene.namespaceLabels(namespace);
  const nodeByUid = new Map(pods.map(({ uid, node }) => [uid, node]));
  return sceneOf(scene, {
    count(set) {
      const counts = new Map(scene.count(set));
      for (const pod of pods) if (selects(set, pod, labelsOf)) addTo(counts, pod.node, 1);
      return counts;
    },
    usersOf: (claim) =>
      scene.usersOf(claim).map((user) => ({ ...user, node: user.node ?? nodeByUid.get(user.uid) })),
    *ruled() {
      yield* scene.ruled();
      const groups = new Map<string, { rules: PodRules; nodes: Map<string, number> }>();
      for (const { rules, node } of pods) {
        if (!rules) continue;
        if (!groups.has(rules.id)) groups.set(rules.id, { rules, nodes: new Map() });
        addTo(groups.get(rules.id)!.nodes, node, 1);
      }
      yield* groups.values();
    },
  });
}
