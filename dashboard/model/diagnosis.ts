// Gives the unhealthy items of the map their root causes.
import { type ClusterObjects, diagnose, indexObjects, isFailure } from '../../schemas/diagnosis/diagnose.ts';
import { trafficProblem, workProblem } from '../../schemas/diagnosis/traffic.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { Item } from './protocol.ts';
import { isUnhealthy } from './states.ts';
import { MAX_REASON } from './summary.ts';

/** The most items that are diagnosed at a time. The others keep the reason from their own status. */
export const MAX_DIAGNOSED = 200;

/** These kinds can have a problem that their own status does not show. */
const ALWAYS_DIAGNOSED = /^(services|ingresses|horizontalpodautoscalers)\./;
const WORKLOADS = /^(deployments|statefulsets|daemonsets|jobs)\./;

export function needsDiagnosis(item: Item): boolean {
  return isUnhealthy(item) || ALWAYS_DIAGNOSED.test(item.key);
}

/** Whether an item that looks healthy is a pod that fails its work in NATS, or the workload of one. */
export function failsItsWork({ key }: Item, object: KubeObject, objects: ClusterObjects): boolean {
  if (key.startsWith('pods.')) return trafficProblem(object as Pod, objects) !== undefined;
  return WORKLOADS.test(key) && workProblem(object, objects) !== undefined;
}

/** Unhealthy items come first, and among them the owners, since the page lists those as the problems. */
export function byUrgency(left: Item, right: Item): number {
  return (
    Number(isUnhealthy(right)) - Number(isUnhealthy(left)) || Number(!!left.owner) - Number(!!right.owner)
  );
}

/** A failure makes a problem of the object that has it and of its topmost owner, but not of those in between. */
export function withRootCause(item: Item, object: KubeObject, objects: ClusterObjects): Item {
  const chain = diagnose(object, objects);
  if (!isFailure(chain)) return item;
  // A Service whose pods fail would only repeat their problem.
  if (chain.length > 1 && !isUnhealthy(item) && ALWAYS_DIAGNOSED.test(item.key)) return item;
  const root = chain.at(-1)!;
  // The end of the line can be cut, so the cause comes before the name of its object.
  const where = ` (${root.kind} ${root.namespace ? `${root.namespace}/` : ''}${root.name})`;
  const reason = (chain.length === 1 ? root.message : `${root.reason}: ${root.message}${where}`).slice(
    0,
    MAX_REASON,
  );
  return {
    ...item,
    reason,
    cause: root.reason,
    health: chain.length === 1 || !item.owner ? 'bad' : item.health,
  };
}

/** Diagnoses the items of a past state of the map, for which there are no Events. */
export function withRootCauses(found: readonly (readonly [Item, KubeObject])[]): Item[] {
  const objects = indexObjects(
    found.map(([, object]) => object),
    [],
  );
  const chosen = new Set(
    found
      .map(([item]) => item)
      .filter(needsDiagnosis)
      .sort(byUrgency)
      .slice(0, MAX_DIAGNOSED),
  );
  return found.map(([item, object]) => (chosen.has(item) ? withRootCause(item, object, objects) : item));
}
