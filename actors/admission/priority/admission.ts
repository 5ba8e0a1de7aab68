// Priority admission. A new pod gets the priority of the PriorityClass that it names, or of the global default class,
// or 0. A pod that specifies a different value is rejected.
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { PriorityClass } from '../../../schemas/priority-class.ts';
import type { Admit, Others } from '../../kernel/registry/admission.ts';

const PLURAL = 'priorityclasses';
const POLICIES: ReadonlySet<unknown> = new Set(['PreemptLowerPriority', 'Never']);
const ORDINARY = { value: 0, preemptionPolicy: 'PreemptLowerPriority' } as const;

interface Asked {
  readonly priorityClassName?: unknown;
  readonly priority?: unknown;
  readonly preemptionPolicy?: unknown;
}

export const admitPriority: Admit = async (body, others) => {
  const { metadata, spec } = (body ?? {}) as Partial<KubeObject>;
  const asked = (typeof spec === 'object' && spec !== null ? spec : {}) as Asked;
  const found = await classOf(asked, String(metadata?.name ?? ''), others);
  const { value, preemptionPolicy = ORDINARY.preemptionPolicy } = found ?? ORDINARY;
  const given = (field: string, is: unknown, computed: unknown) => {
    // A value of the wrong type is left for pod validation to reject.
    if (typeof is !== typeof computed || is === computed) return;
    const computing = `priority admission controller computed ${computed} from the given PriorityClass name`;
    throw forbidden(metadata?.name, `the ${field} (${is}) must not be provided in pod spec; ${computing}`);
  };
  given('integer value of priority', asked.priority, value);
  if (POLICIES.has(asked.preemptionPolicy)) {
    given('string value of PreemptionPolicy', asked.preemptionPolicy, preemptionPolicy);
  }
  const name = found ? { priorityClassName: found.metadata.name } : {};
  return { ...name, priority: value, preemptionPolicy };
};

async function classOf(
  { priorityClassName: asked }: Asked,
  pod: string,
  others: Others,
): Promise<PriorityClass | undefined> {
  if (typeof asked !== 'string' || asked === '') return everybodys(others);
  const found = await others.find({ plural: PLURAL, namespace: '', name: asked });
  if (!found) throw forbidden(pod, `no PriorityClass with name ${asked} was found`);
  return found as PriorityClass;
}

/** Returns the global default class. If there are several, the one with the lowest value is the safest. */
function everybodys(others: Others): PriorityClass | undefined {
  let lowest: PriorityClass | undefined;
  for (const object of others.all(PLURAL)) {
    const one = object as PriorityClass;
    if (one.globalDefault && (!lowest || one.value < lowest.value)) lowest = one;
  }
  return lowest;
}

function forbidden(pod: string | undefined, why: string): TroupeError {
  return new TroupeError('FORBIDDEN', `pods ${JSON.stringify(pod ?? '')} is forbidden: ${why}`);
}
