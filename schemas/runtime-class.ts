// The RuntimeClass kind, node.k8s.io/v1: selects a handler of the container runtime, with its overhead and its nodes.
import type * as t from 'io-ts';
import { age, name } from './columns/column.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { checkLabels } from './metadata-rules.ts';
import { labelErrors } from './names.ts';
import { type KubeObject, objectMeta } from './object.ts';
import { toleration } from './pod/affinity.ts';
import { checkToleration } from './pod/placement-rules.ts';
import { checkResources } from './pod/resource-rules.ts';
import { quantity, text } from './scalars.ts';
import { list, map, struct } from './shape.ts';

const overhead = struct(
  'Overhead',
  {},
  { podFixed: meta(map(quantity), 'Added to the resources of each pod.') },
);
const scheduling = struct(
  'Scheduling',
  {},
  {
    nodeSelector: meta(map(text), {
      description: "Merged into each pod's node selector.",
      mapType: 'atomic',
    }),
    tolerations: meta(list(toleration), {
      description: "Added to each pod's tolerations.",
      listType: 'atomic',
    }),
  },
);

export interface RuntimeClass extends KubeObject {
  readonly handler: string;
  readonly overhead?: t.TypeOf<typeof overhead>;
  readonly scheduling?: t.TypeOf<typeof scheduling>;
}

export const runtimeClassKind: Kind<'runtimeclasses', RuntimeClass> = {
  kind: 'RuntimeClass',
  apiVersion: 'node.k8s.io/v1',
  plural: 'runtimeclasses',
  singular: 'runtimeclass',
  shortNames: [],
  namespaced: false,
  categories: [],
  status: 'none',
  columns: [name, { header: 'Handler', cell: ({ handler }: RuntimeClass) => handler }, age],
  codec: meta(
    struct(
      'RuntimeClass',
      {
        apiVersion: meta(text, 'Always node.k8s.io/v1.'),
        kind: meta(text, 'Always RuntimeClass.'),
        metadata: objectMeta,
        handler: meta(text, "A runtime in containerd's configuration, such as runc; immutable."),
      },
      { overhead, scheduling },
    ),
    'Selects the runtime of the pods that name it.',
  ),
  rules({ handler, overhead, scheduling }: RuntimeClass, findings) {
    if (handler) findings.invalidEach('handler', handler, labelErrors(handler));
    checkResources({ limits: overhead?.podFixed }, 'overhead', findings);
    checkLabels(scheduling?.nodeSelector, 'scheduling.nodeSelector', findings);
    for (const [i, one] of (scheduling?.tolerations ?? []).entries())
      checkToleration(one, `scheduling.tolerations[${i}]`, findings);
  },
  updateRules(before: RuntimeClass, { handler }: RuntimeClass, findings) {
    if (handler !== before.handler) findings.invalid('handler', handler, 'field is immutable');
  },
};
