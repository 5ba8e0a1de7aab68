// Priority admission. A new pod gets the priority of the PriorityClass that it names, or of the global default class,
// or 0. A pod that specifies a different value is rejected.
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { PriorityClass } from '../../../schemas/priority-class.ts';
import { type AdmissionHost, type AdmissionRequest, findObject } from '../../resources/index.ts';

const PLURAL = 'priorityclasses';
const POLICIES: ReadonlySet<unknown> = new Set(['PreemptLowerPriority', 'Never']);
const DEFAULT_PRIORITY = { value: 0, preemptionPolicy: 'PreemptLowerPriority' } as const;

interface PriorityFields {
  readonly priorityClassName?: unknown;
  readonly priority?: unknown;
  readonly preemptionPolicy?: unknown;
}

export async function admitPriority(
  { body, object }: AdmissionRequest<Pod>,
  host: AdmissionHost,
): Promise<void> {
  const { metadata, spec } = (body ?? {}) as Partial<KubeObject>;
  const requested = (typeof spec === 'object' && spec !== null ? spec : {}) as PriorityFields;
  const found = await findPriorityClass(requested, String(metadata?.name ?? ''), host);
  const { value, preemptionPolicy = DEFAULT_PRIORITY.preemptionPolicy } = found ?? DEFAULT_PRIORITY;
  const checkMatches = (field: string, actual: unknown, computed: unknown) => {
    // A value of the wrong type is left for pod validation to reject.
    if (typeof actual !== typeof computed || actual === computed) return;
    const computing = `priority admission controller computed ${computed} from the given PriorityClass name`;
    throw forbidden(
      metadata?.name,
      `the ${field} (${actual}) must not be provided in pod spec; ${computing}`,
    );
  };
  checkMatches('integer value of priority', requested.priority, value);
  if (POLICIES.has(requested.preemptionPolicy)) {
    checkMatches('string value of PreemptionPolicy', requested.preemptionPolicy, preemptionPolicy);
  }
  const name = found ? { priorityClassName: found.metadata.name } : {};
  object.spec = { ...object.spec!, ...name, priority: value, preemptionPolicy };
}

async function findPriorityClass(
  { priorityClassName: requested }: PriorityFields,
  pod: string,
  host: AdmissionHost,
): Promise<PriorityClass | undefined> {
  if (typeof requested !== 'string' || requested === '') return globalDefaultClass(host);
  const found = await findObject(host, { plural: PLURAL, namespace: '', name: requested });
  if (!found) throw forbidden(pod, `no PriorityClass with name ${requested} was found`);
  return found;
}

/** Returns the global default class. If there are several, the one with the lowest value is the safest. */
function globalDefaultClass({ view }: AdmissionHost): PriorityClass | undefined {
  let lowest: PriorityClass | undefined;
  for (const { record } of view.all(PLURAL)) {
    const one = record.object;
    if (one.globalDefault && (!lowest || one.value < lowest.value)) lowest = one;
  }
  return lowest;
}

function forbidden(pod: string | undefined, reason: string): TroupeError {
  return new TroupeError('FORBIDDEN', `pods ${JSON.stringify(pod ?? '')} is forbidden: ${reason}`);
}
