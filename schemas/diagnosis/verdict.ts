// Whether an object has a problem now. `troupe why` and the dashboard both show this. Pure.
import { BUILT_IN } from '../kinds.ts';
import type { KubeObject } from '../object.ts';
import { type Cause, type ClusterObjects, conditionOf, lookUp } from './cause.ts';
import { diagnose, isFailure } from './diagnose.ts';
import { hasRunWellSince } from './failed-runs.ts';

export interface Verdict {
  /** `waiting`: it may only need time. `past`: a pod or a Job has failed, and its owner has recovered since. */
  readonly state: 'healthy' | 'waiting' | 'failing' | 'past';
  /** From the object to the root cause. */
  readonly causes: Cause[];
}

/** Many pods share an owner, whose diagnosis examines them all. */
const verdicts = new WeakMap<ClusterObjects, Map<KubeObject, Verdict>>();

export function verdictOf(object: KubeObject, objects: ClusterObjects): Verdict {
  const known = verdicts.get(objects) ?? verdicts.set(objects, new Map()).get(objects)!;
  if (known.has(object)) return known.get(object)!;
  const causes = diagnose(object, objects);
  const state = isFailure(causes) ? 'failing' : causes.length > 0 ? 'waiting' : 'healthy';
  // It is stored first, since owner references can form a cycle.
  known.set(object, { state, causes });
  if (state === 'failing' && isPast(object, objects)) known.set(object, { state: 'past', causes });
  return known.get(object)!;
}

function isPast(object: KubeObject, objects: ClusterObjects): boolean {
  const { kind, metadata, status } = object;
  const hasFailed =
    kind === 'Job' ? conditionOf(object, 'Failed') : kind === 'Pod' && status?.phase === 'Failed';
  const reference = metadata.ownerReferences?.find(({ controller }) => controller);
  // Nothing shows whether another controller has replaced it.
  if (!hasFailed || !BUILT_IN.of(object) || !reference || !BUILT_IN.of(reference)) return false;
  const owner = lookUp(reference.kind, metadata.namespace ?? '', reference.name, objects).object;
  if (owner?.metadata.uid !== reference.uid || !owner) return false;
  return owner.kind === 'CronJob'
    ? hasRunWellSince(owner, object, objects)
    : verdictOf(owner, objects).state !== 'failing';
}
