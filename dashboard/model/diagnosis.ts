// Gives an item the health that `troupe why` finds for its object. The dashboard has no rule of its own for that.
import { readableError } from '../../schemas/custom/work-names.ts';
import { type Cause, type ClusterObjects, indexObjects } from '../../schemas/diagnosis/diagnose.ts';
import { verdictOf } from '../../schemas/diagnosis/verdict.ts';
import { newestWarning } from '../../schemas/diagnosis/warnings.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Item } from './protocol.ts';

const MAX_REASON = 300;

/** These stand in front of a workload, and would only repeat its problem. */
const IN_FRONT = /^(services|ingresses|horizontalpodautoscalers)\./;

function textOf({ reason, message }: Cause): string {
  return (reason === 'Stuck' ? readableError(message) : message).slice(0, MAX_REASON);
}

/** An object is red if it has failed itself, or is the topmost owner of one that has. Those in between are amber. */
export function withDiagnosis(item: Item, object: KubeObject, objects: ClusterObjects): Item {
  const { state, causes } = verdictOf(object, objects);
  const [own, root] = [causes[0], causes.at(-1)];
  if (!own || !root) {
    const warning = newestWarning(object, objects);
    return warning ? { ...item, health: 'warn', reason: `${warning.reason}: ${textOf(warning)}` } : item;
  }
  // The end of the line can be cut, so the cause comes before the name of its object.
  const where = `(${root.kind} ${root.namespace ? `${root.namespace}/` : ''}${root.name})`;
  const reason =
    own === root ? textOf(root) : `${root.reason}: ${textOf(root)} ${where}`.slice(0, MAX_REASON);
  const isOver = state === 'past' || own.reason === 'Terminating';
  if (state !== 'failing') return { ...item, health: isOver ? 'idle' : 'warn', reason };
  const isProblem = own === root || (!IN_FRONT.test(item.key) && (!own.isWaiting || !item.owner));
  return {
    ...item,
    health: isProblem ? 'bad' : 'warn',
    reason,
    cause: root.reason,
    ...(own !== root && { rootReason: textOf(root) }),
  };
}

/** For an object whose relatives are unknown. */
export function withOwnDiagnosis(item: Item, object: KubeObject, nowMs?: number): Item {
  return withDiagnosis(item, object, { nowMs, list: () => undefined });
}

/** Diagnoses the items of a past state of the map, for which there are no Events. */
export function withDiagnoses(found: readonly (readonly [Item, KubeObject])[], nowMs?: number): Item[] {
  const objects = indexObjects(
    found.map(([, object]) => object),
    [],
    nowMs,
  );
  return found.map(([item, object]) => withDiagnosis(item, object, objects));
}
