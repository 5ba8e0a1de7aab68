// Kubernetes' rules for a resize. A change that Troupe can carry out, although Kubernetes rejects it, gives a warning.
import { Findings } from '../findings.ts';
import { sameJson } from '../json.ts';
import { mergePatch } from '../patch/merge-patch.ts';
import type { Container } from './container.ts';
import type { Pod } from './kind.ts';
import { qosClassOf } from './qos.ts';
import { NO_RESTART_ON_RESIZE, needsRestart, RESIZABLE, resizedResources } from './resize.ts';
import { isSidecar } from './resource-amounts.ts';
import { checkResources } from './resource-rules.ts';

export const CONTAINER_LISTS = ['containers', 'initContainers'] as const;
export const NO_POD_LEVEL_RESIZE = 'pods with pod-level resources cannot be resized';
const NO_INIT_RESIZE = 'resources for non-sidecar init containers are immutable';

export function hasPodLevelResources({ spec }: Pod): boolean {
  return Boolean(spec!.resources?.limits || spec!.resources?.requests);
}

export function resizeFindings(before: Pod, after: Pod): Findings {
  const findings = new Findings();
  const { nodeName, restartPolicy } = before.spec!;
  // A pod without a node has no containers to change in place.
  const forbidInPlace = (path: string, detail: string) =>
    nodeName ? findings.forbidden(path, detail) : findings.tolerateEach(path, [detail]);
  if (hasPodLevelResources(before)) forbidInPlace('spec', NO_POD_LEVEL_RESIZE);
  const qos = qosClassOf(before.spec!);
  if (qos !== qosClassOf(after.spec!))
    findings.invalid('spec', qos, 'Pod QOS Class may not change as a result of resizing');
  // As in Kubernetes: a node that reports no resources would ignore the change.
  if (before.status?.containerStatuses?.some((status) => status.state?.running && !status.resources))
    findings.forbidden('spec', 'Pod running on node without support for resize');
  for (const field of CONTAINER_LISTS) {
    for (const [index, old] of (before.spec![field] ?? []).entries()) {
      const [container, path] = [after.spec![field]?.[index] ?? old, `spec.${field}[${index}]`];
      if (!sameJson(old.resources, container.resources))
        checkResources(container.resources ?? {}, `${path}.resources`, findings);
      for (const list of ['requests', 'limits'] as const) {
        if (RESIZABLE.some((name) => old.resources?.[list]?.[name] && !container.resources?.[list]?.[name]))
          forbidInPlace(`${path}.resources.${list}`, `resource ${list} cannot be removed`);
      }
      const isInit = field === 'initContainers' && !isSidecar(old);
      const scope = field === 'containers' ? '' : ' for sidecar containers';
      const immutable = isInit ? NO_INIT_RESIZE : `only cpu and memory resources${scope} are mutable`;
      if (isInit && resizedResources(old, container).length > 0) forbidInPlace('spec', immutable);
      if (!sameJson(otherResources(old), otherResources(container))) findings.forbidden('spec', immutable);
      if (!sameJson(old.resizePolicy ?? [], container.resizePolicy ?? []))
        findings.tolerateEach(`${path}.resizePolicy`, [immutable]);
      // Creating such a pod gives only a warning.
      if (nodeName && restartPolicy === 'Never' && needsRestart(old, container))
        findings.invalid(`${path}.resizePolicy`, 'RestartContainer', NO_RESTART_ON_RESIZE);
    }
  }
  return findings;
}

function otherResources({ resources }: Container): unknown {
  const resizable = { cpu: null, memory: null };
  return mergePatch(resources, { requests: resizable, limits: resizable });
}
