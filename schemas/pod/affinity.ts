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
  {
    preference: meta(nodeSelectorTerm, 'The nodes that get the weight.'),
    weight: meta(int32, 'From 1 to 100.'),
  },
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
    matchLabelKeys: meta(list(text), {
      description: 'Selects only pods that have the same values as this pod for these labels.',
      ...atomic,
    }),
    mismatchLabelKeys: meta(list(text), {
      description: 'Selects only pods that have other values than this pod for these labels.',
      ...atomic,
    }),
    namespaceSelector: labelSelector,
    namespaces: meta(list(text), {
      description:
        'Where to look for the pods. Without this and namespaceSelector, in the namespace of this pod.',
      ...atomic,
    }),
  },
);

const weightedPodAffinityTerm = struct(
  'WeightedPodAffinityTerm',
  {
    podAffinityTerm: meta(podAffinityTerm, 'The pods and the topology that the weight applies to.'),
    weight: meta(int32, 'From 1 to 100.'),
  },
  {},
);

const podTerms = {
  requiredDuringSchedulingIgnoredDuringExecution: meta(list(podAffinityTerm), {
    description: 'Terms that a node must all meet when the pod is scheduled.',
    ...atomic,
  }),
  preferredDuringSchedulingIgnoredDuringExecution: meta(list(weightedPodAffinityTerm), {
    description: 'Each term adds its weight to the nodes that meet it.',
    ...atomic,
  }),
};

export const podAffinity = struct('PodAffinity', {}, podTerms);
export const podAntiAffinity = struct('PodAntiAffinity', {}, podTerms);

export const affinity = meta(
  struct(
    'Affinity',
    {},
    {
      nodeAffinity: meta(nodeAffinity, 'Chooses nodes by their labels.'),
      podAffinity: meta(podAffinity, 'Places the pod near other pods.'),
      podAntiAffinity: meta(podAntiAffinity, 'Keeps the pod away from other pods.'),
    },
  ),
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
    whenUnsatisfiable: meta(
      choice('DoNotSchedule', 'ScheduleAnyway'),
      'Whether a pod that would exceed maxSkew stays pending, or goes where the skew is smallest.',
    ),
  },
  {
    labelSelector,
    matchLabelKeys: meta(list(text), {
      description: 'Counts only pods that have the same values as this pod for these labels.',
      ...atomic,
    }),
    minDomains: meta(int32, 'With fewer eligible domains than this, the skew is measured from zero pods.'),
    nodeAffinityPolicy: meta(
      choice('Honor', 'Ignore'),
      "With Honor, the default, only nodes that match the pod's node affinity and selector count.",
    ),
    nodeTaintsPolicy: meta(
      choice('Honor', 'Ignore'),
      'With Honor, nodes whose taints the pod does not tolerate do not count. Default: Ignore.',
    ),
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
