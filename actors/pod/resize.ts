// The `resize` subresource: changes the CPU and memory of a pod's containers, as long as the pod has no node.
import { Findings } from '../../schemas/findings.ts';
import { sameJson } from '../../schemas/json.ts';
import { mergePatch } from '../../schemas/patch/merge-patch.ts';
import type { Container } from '../../schemas/pod/container.ts';
import { containersOf } from '../../schemas/pod/containers.ts';
import { type Pod, podKind } from '../../schemas/pod/kind.ts';
import { qosClassOf } from '../../schemas/pod/qos.ts';
import { checkPodUpdate } from '../../schemas/pod/update-rules.ts';
import { invalid } from '../../schemas/validate.ts';
import type { WriteSubresource } from '../resources/index.ts';

export const resize: WriteSubresource<Pod> = {
  update: (pod, patch) => withResources(pod, mergePatch(pod, patch) as Pod),
  validate(before, after) {
    const findings = new Findings();
    const qos = qosClassOf(before.spec!);
    if (before.spec!.nodeName)
      findings.forbidden('spec', 'a pod that is assigned to a node cannot be resized; recreate it');
    if (qos !== qosClassOf(after.spec!))
      findings.invalid('spec', qos, 'Pod QOS Class may not change as a result of resizing');
    if (!sameJson(otherResources(before), otherResources(after)))
      findings.forbidden('spec', 'only cpu and memory resources are mutable');
    checkPodUpdate(before, withResources(after, before), findings);
    if (!findings.clean) throw invalid(podKind, before.metadata.name, findings.causes);
  },
};

/** `from` may be unvalidated. */
function withResources(pod: Pod, from: Pod): Pod {
  const spec = { ...pod.spec! };
  for (const field of ['containers', 'initContainers'] as const) {
    const given = [from.spec?.[field]].flat();
    const resized = (container: Container) => {
      const { resources, resizePolicy } = given.find((one) => one?.name === container.name) ?? container;
      return { ...container, resources, resizePolicy };
    };
    if (spec[field]) spec[field] = spec[field].map(resized);
  }
  return { ...pod, spec };
}

function otherResources({ spec }: Pod): unknown {
  const resizable = { cpu: null, memory: null };
  return containersOf(spec!).map(({ resources }) =>
    mergePatch(resources, { requests: resizable, limits: resizable }),
  );
}
