// The `resize` subresource: changes the CPU and memory of a pod's containers. The node of a bound pod
// applies the change in place.
import { Findings } from '../../schemas/findings.ts';
import { sameJson } from '../../schemas/json.ts';
import { mergePatch } from '../../schemas/patch/merge-patch.ts';
import type { Container } from '../../schemas/pod/container.ts';
import { containersOf } from '../../schemas/pod/containers.ts';
import { type Pod, podKind } from '../../schemas/pod/kind.ts';
import { qosClassOf } from '../../schemas/pod/qos.ts';
import { needsRestart, RESIZABLE, resizedResources } from '../../schemas/pod/resize.ts';
import { isSidecar } from '../../schemas/pod/resource-amounts.ts';
import { checkPodUpdate } from '../../schemas/pod/update-rules.ts';
import { invalid } from '../../schemas/validate.ts';
import type { WriteSubresource } from '../resources/index.ts';

export const resize: WriteSubresource<Pod> = {
  update(pod, patch) {
    const wanted = mergePatch(pod, patch) as Pod;
    if (pod.spec!.nodeName) checkOrder(pod, wanted);
    return withResources(pod, wanted);
  },
  validate(before, after) {
    const findings = new Findings();
    const qos = qosClassOf(before.spec!);
    if (before.spec!.nodeName) checkInPlace(before, after, findings);
    if (qos !== qosClassOf(after.spec!))
      findings.invalid('spec', qos, 'Pod QOS Class may not change as a result of resizing');
    if (!sameJson(otherResources(before), otherResources(after)))
      findings.forbidden('spec', 'only cpu and memory resources are mutable');
    checkPodUpdate(before, withResources(after, before), findings);
    if (!findings.clean) throw invalid(podKind, before.metadata.name, findings.causes);
  },
};

/** Kubernetes' rules for a pod whose containers may be running. */
function checkInPlace(before: Pod, after: Pod, findings: Findings): void {
  const { resources, restartPolicy } = before.spec!;
  if (resources?.limits || resources?.requests)
    findings.forbidden('spec', 'pods with pod-level resources cannot be resized');
  // COMPAT(0.3.0): an agent of that release reports no resources, and would ignore the change.
  if (before.status?.containerStatuses?.some((status) => status.state?.running && !status.resources))
    findings.forbidden('spec', 'Pod running on node without support for resize');
  for (const field of ['containers', 'initContainers'] as const) {
    for (const [index, container] of (after.spec![field] ?? []).entries()) {
      const [old, path] = [before.spec![field]![index]!, `spec.${field}[${index}]`];
      for (const list of ['requests', 'limits'] as const) {
        if (RESIZABLE.some((name) => old.resources?.[list]?.[name] && !container.resources?.[list]?.[name]))
          findings.forbidden(`${path}.resources.${list}`, `resource ${list} cannot be removed`);
      }
      if (field === 'initContainers' && !isSidecar(container) && resizedResources(old, container).length > 0)
        findings.forbidden('spec', 'resources for non-sidecar init containers are immutable');
      if (restartPolicy === 'Never' && needsRestart(old, container))
        findings.invalid(
          `${path}.resizePolicy`,
          'RestartContainer',
          "must be 'NotRequired' when `restartPolicy` is 'Never'",
        );
    }
  }
}

/** `wanted` is unvalidated, and may list only some of the containers. */
function checkOrder(pod: Pod, wanted: Pod): void {
  const findings = new Findings();
  for (const field of ['containers', 'initContainers'] as const) {
    const names = (pod.spec![field] ?? []).map(({ name }) => name);
    const given = [wanted.spec?.[field] ?? []].flat().map((container) => container?.name);
    const ordered = names.filter((name) => given.includes(name));
    for (const [index, name] of given.entries()) {
      if (index >= ordered.length || name !== ordered[index])
        findings.forbidden(
          `spec.${field}[${index}].name`,
          `${field} may not be renamed or reordered on resize`,
        );
    }
  }
  if (!findings.clean) throw invalid(podKind, pod.metadata.name, findings.causes);
}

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
