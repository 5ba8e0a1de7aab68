// The `resize` subresource: changes the CPU and memory of a pod's containers. The node of a bound pod
// applies the change in place.
import { Findings } from '../../schemas/findings.ts';
import { sameJson } from '../../schemas/json.ts';
import { mergePatch } from '../../schemas/patch/merge-patch.ts';
import type { Container } from '../../schemas/pod/container.ts';
import { type Pod, podKind } from '../../schemas/pod/kind.ts';
import {
  CONTAINER_LISTS,
  hasPodLevelResources,
  NO_POD_LEVEL_RESIZE,
  resizeFindings,
} from '../../schemas/pod/resize-rules.ts';
import { checkPodUpdate } from '../../schemas/pod/update-rules.ts';
import { invalid } from '../../schemas/validate.ts';
import type { WriteSubresource } from '../resources/index.ts';

export const resize: WriteSubresource<Pod> = {
  update(pod, patch) {
    const wanted = mergePatch(pod, patch) as Pod;
    const findings = new Findings();
    if (hasPodLevelResources(pod) && !sameJson(pod.spec!.resources, wanted.spec?.resources))
      findings.forbidden('spec', NO_POD_LEVEL_RESIZE);
    checkOrder(pod, wanted, findings);
    if (!findings.clean) throw invalid(podKind, pod.metadata.name, findings.causes);
    return withResources(pod, wanted);
  },
  validate(before, after) {
    const findings = resizeFindings(before, after);
    checkPodUpdate(before, withResources(after, before), findings);
    if (!findings.clean) throw invalid(podKind, before.metadata.name, findings.causes);
  },
};

/** `wanted` is unvalidated, and may list only some of the containers, in any order if the pod has no node. */
function checkOrder(pod: Pod, wanted: Pod, findings: Findings): void {
  for (const field of CONTAINER_LISTS) {
    const names = (pod.spec![field] ?? []).map(({ name }) => name);
    const given = [wanted.spec?.[field] ?? []].flat().map((container) => container?.name);
    if (given.length > names.length) {
      findings.forbidden(`spec.${field}`, `${field} may not be added or removed on resize`);
      continue;
    }
    const ordered = given.length === names.length ? names : names.filter((name) => given.includes(name));
    if (!pod.spec!.nodeName && sameJson(given.toSorted(), ordered.toSorted())) continue;
    for (const [index, name] of given.entries()) {
      if (index >= ordered.length || name !== ordered[index])
        findings.forbidden(
          `spec.${field}[${index}].name`,
          `${field} may not be renamed or reordered on resize`,
        );
    }
  }
}

/** `from` may be unvalidated. A container without an image is partial, so it need not repeat its `resizePolicy`. */
function withResources(pod: Pod, from: Pod): Pod {
  const spec = { ...pod.spec! };
  for (const field of CONTAINER_LISTS) {
    const given = [from.spec?.[field]].flat();
    const resized = (container: Container) => {
      const wanted = given.find((one) => one?.name === container.name) ?? container;
      const { resources, resizePolicy = wanted.image ? undefined : container.resizePolicy } = wanted;
      return { ...container, resources, resizePolicy };
    };
    if (spec[field]) spec[field] = spec[field].map(resized);
  }
  return { ...pod, spec };
}
