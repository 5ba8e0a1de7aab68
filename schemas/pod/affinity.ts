// A pod's scheduling constraints: node and pod affinity, tolerations and topology spread.
import type * as t from 'io-ts';
import { meta } from '../meta.ts';
import { ATOMIC_MAP, labelSelector } from '../references.ts';
import { anyText, choice, int32, int64, text } from '../scalars.ts';
import { list, struct } from '../shape.ts';

const atomic = { listType: 'atomic' } as const;

export const nodeSelectorRequirement = struct(
  'NodeSelectorRequirement',
  {
    key: meta(text, 'The label or field.'),
    operator: meta(text, 'In, NotIn, Exists, DoesNotExist, Gt or Lt.'),
  },
  { values: meta(list(text), { description: 'Values to compare with.', ...atomic }) },
);

export const nodeSelectorTerm = meta(
  struct(
    'NodeSelectorTerm',
    {},
    {
      matchExpressions: meta(list(nodeSelectorRequirement), {
        description: "Requirements on the node's labels.",
        ...atomic,
      }),
      matchFields: meta(list(nodeSelectorRequirement), {
        description: "Requirements on the node's fields.",
        ...atomic,
      }),
    },
  ),
  ATOMIC_MAP,
);

export const nodeSelector = meta(
  struct(
    'NodeSelector',
    {
      nodeSelectorTerms: meta(list(nodeSelectorTerm), {
        description: 'At least one term must match.',
        ...atomic,
      }),
    },
    {},
  ),
  ATOMIC_MAP,
);

const preferredSchedulingTerm = struct(
  'PreferredSchedulingTerm',
  { preference: nodeSelectorTerm, weight: meta(int32, 'From 1 to 100.') },
  {},
);

export const nodeAffinity = struct(
  'NodeAffinity',
  {},
  {
    requiredDuringSchedulingIgnoredDuringExecution: meta(
      nodeSelector,
      'Requirements that the node must meet.',
    ),
    preferredDuringSchedulingIgnoredDuringExecution: meta(list(preferredSchedulingTerm), {
      description: 'Each term adds its weight to the nodes that match it.',
      ...atomic,
    }),
  },
);

export const podAffinityTerm = struct(
  'PodAffinityTerm',
  { topologyKey: meta(anyText, 'Node label that defines the topology domain.') },
  {
    labelSelector,
    matchLabelKeys: meta(list(text), atomic),
    mismatchLabelKeys: meta(list(text), atomic),
    namespaceSelector: labelSelector,
    namespaces: meta(list(text), atomic),
  },
);

const weightedPodAffinityTerm = struct(
  'WeightedPodAffinityTerm',
  { podAffinityTerm, weight: meta(int32, 'From 1 to 100.') },
  {},
);

const podTerms = {
  requiredDuringSchedulingIgnoredDuringExecution: meta(list(podAffinityTerm), atomic),
  preferredDuringSchedulingIgnoredDuringExecution: meta(list(weightedPodAffinityTerm), atomic),
};

export const podAffinity = struct('PodAffinity', {}, podTerms);
export const podAntiAffinity = struct('PodAntiAffinity', {}, podTerms);

export const affinity = meta(
  struct('Affinity', {}, { nodeAffinity, podAffinity, podAntiAffinity }),
  'Scheduling constraints based on node labels and on other pods.',
);

const TAINT_EFFECTS = ['NoSchedule', 'PreferNoSchedule', 'NoExecute'] as const;

export const toleration = struct(
  'Toleration',
  {},
  {
    key: meta(text, 'Key of the taint; empty with operator Exists means every taint.'),
    operator: meta(choice('Equal', 'Exists'), {
      description: 'How the value is compared.',
      default: 'Equal',
    }),
    value: meta(text, 'Value of the taint.'),
    effect: meta(choice(...TAINT_EFFECTS), 'Effect of the taint; empty means every effect.'),
    tolerationSeconds: meta(int64, 'With NoExecute: how long the taint is tolerated.'),
  },
);

export const taint = struct(
  'Taint',
  {
    key: meta(text, 'Key of the taint.'),
    effect: meta(choice(...TAINT_EFFECTS), 'Effect on pods that do not tolerate the taint.'),
  },
  { value: meta(text, 'Value of the taint.'), timeAdded: text },
);

export const topologySpreadConstraint = struct(
  'TopologySpreadConstraint',
  {
    maxSkew: meta(int32, 'Maximum difference in pod count between domains.'),
    topologyKey: meta(anyText, 'Node label whose values are the domains to spread over.'),
    whenUnsatisfiable: choice('DoNotSchedule', 'ScheduleAnyway'),
  },
  {
    labelSelector,
    matchLabelKeys: meta(list(text), atomic),
    minDomains: int32,
    nodeAffinityPolicy: choice('Honor', 'Ignore'),
    nodeTaintsPolicy: choice('Honor', 'Ignore'),
  },
);

export type Affinity = t.TypeOf<typeof affinity>;
export type NodeSelector = t.TypeOf<typeof nodeSelector>;
export type NodeSelectorTerm = t.TypeOf<typeof nodeSelectorTerm>;
export type NodeSelectorRequirement = t.TypeOf<typeof nodeSelectorRequirement>;
export type PodAffinityTerm = t.TypeOf<typeof podAffinityTerm>;
export type Toleration = t.TypeOf<typeof toleration>;
export type Taint = t.TypeOf<typeof taint>;
export type TopologySpreadConstraint = t.TypeOf<typeof topologySpreadConstraint>;
