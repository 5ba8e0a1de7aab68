// The PriorityClass kind, scheduling.k8s.io/v1, which gives a name to a pod priority, and the built-in system classes.
import { PRIORITY_CLASS_COLUMNS } from './columns/core.ts';
import type { Findings } from './findings.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { type KubeObject, objectMeta } from './object.ts';
import { choice, flag, int32, text } from './scalars.ts';
import { orZero, struct } from './shape.ts';

export interface PriorityClass extends KubeObject {
  readonly value: number;
  readonly globalDefault?: boolean;
  readonly description?: string;
  readonly preemptionPolicy?: 'PreemptLowerPriority' | 'Never';
}

/** Higher priorities are reserved for the system. */
const MAX_USER_PRIORITY = 1_000_000_000;
const SYSTEM = 'system-';

export const PRIORITY_API_VERSION = 'scheduling.k8s.io/v1';

/** The classes that every cluster has, by name. */
export const SYSTEM_CLASSES: Readonly<
  Record<string, { readonly value: number; readonly description: string }>
> = {
  'system-cluster-critical': {
    value: 2_000_000_000,
    description:
      'Used for system critical pods that must run in the cluster, but can be moved to another node if necessary.',
  },
  'system-node-critical': {
    value: 2_000_001_000,
    description: 'Used for system critical pods that must not be moved from their current node.',
  },
};

const priorityClass = struct(
  'PriorityClass',
  {
    apiVersion: meta(text, `Always ${PRIORITY_API_VERSION}.`),
    kind: meta(text, 'Always PriorityClass.'),
    metadata: objectMeta,
    value: meta(orZero(int32), 'Priority of pods in this class; higher is more important.'),
  },
  {
    globalDefault: meta(flag, 'If true, the default for pods without a priority class.'),
    description: meta(text, 'When to use this class.'),
    preemptionPolicy: meta(choice('PreemptLowerPriority', 'Never'), {
      description: 'Whether pods of this class may preempt others.',
      default: 'PreemptLowerPriority',
    }),
  },
);

export const priorityClassKind: Kind<'priorityclasses', PriorityClass> = {
  kind: 'PriorityClass',
  apiVersion: PRIORITY_API_VERSION,
  plural: 'priorityclasses',
  singular: 'priorityclass',
  shortNames: ['pc'],
  namespaced: false,
  categories: [],
  columns: PRIORITY_CLASS_COLUMNS,
  status: 'none',
  codec: meta(
    priorityClass,
    'A named pod priority. When resources are short, pods with higher priority run first.',
  ),
  defaults: (object: PriorityClass) => ({
    ...object,
    preemptionPolicy: object.preemptionPolicy ?? 'PreemptLowerPriority',
  }),
  rules: checkPriorityClass,
  updateRules: (before: PriorityClass, after: PriorityClass, findings: Findings) => {
    if (before.value !== after.value) findings.forbidden('value', 'may not be changed in an update.');
    if (before.preemptionPolicy !== after.preemptionPolicy) {
      findings.invalid('preemptionPolicy', after.preemptionPolicy, 'field is immutable');
    }
  },
};

function checkPriorityClass({ metadata, value }: PriorityClass, findings: Findings): void {
  const { name } = metadata;
  if (name.startsWith(SYSTEM)) {
    if (Object.hasOwn(SYSTEM_CLASSES, name) && SYSTEM_CLASSES[name]!.value === value) return;
    findings.forbidden(
      'metadata.name',
      `priority class names with '${SYSTEM}' prefix are reserved for system use only`,
    );
  } else if (value > MAX_USER_PRIORITY) {
    findings.forbidden('value', `maximum allowed value of a user defined priority is ${MAX_USER_PRIORITY}`);
  }
}
