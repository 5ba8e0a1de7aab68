// The subresources that change a pod's spec: `binding` assigns a node, and `ephemeralcontainers` adds debug containers.
import { TroupeError } from '../../schemas/errors.ts';
import { Findings } from '../../schemas/findings.ts';
import { mergePatch } from '../../schemas/patch/merge-patch.ts';
import { type Pod, podKind } from '../../schemas/pod/kind.ts';
import type { PodSpec } from '../../schemas/pod/pod-spec.ts';
import { checkEphemeralUpdate, checkNewPod, checkPodUpdate } from '../../schemas/pod/update-rules.ts';
import { invalid } from '../../schemas/validate.ts';
import type { WriteSubresource } from '../resources/index.ts';
import { resize } from './resize.ts';

const binding: WriteSubresource<Pod> = {
  update(pod, { metadata, target }) {
    const { name } = pod.metadata;
    if (metadata?.name && metadata.name !== name) {
      throw new TroupeError('BAD_REQUEST', 'name in URL does not match name in Binding object');
    }
    enforce(pod, (findings) => {
      if (target?.kind && target.kind !== 'Node') findings.unsupported('target.kind', target.kind, ['Node']);
      if (!target?.name) findings.required('target.name');
    });
    const conflict = bindingConflict(pod);
    if (conflict) {
      throw new TroupeError(
        'CONFLICT',
        `Operation cannot be fulfilled on pods/binding "${name}": pod ${name} ${conflict}`,
      );
    }
    const annotations = metadata?.annotations ?? {};
    return mergePatch(pod, { metadata: { annotations }, spec: { nodeName: target.name } }) as Pod;
  },
  validate: (before, after) =>
    enforce(after, (findings) => checkPodUpdate(before, withField(after, 'nodeName', before), findings)),
};

const ephemeralContainers: WriteSubresource<Pod> = {
  update: (pod, patch) => withField(pod, 'ephemeralContainers', mergePatch(pod, patch) as Pod),
  validate: (before, after) =>
    enforce(after, (findings) => {
      checkEphemeralUpdate(before, after, findings);
      checkPodUpdate(before, withField(after, 'ephemeralContainers', before), findings);
    }),
};

export const POD_SUBRESOURCES = { binding, ephemeralcontainers: ephemeralContainers, resize };

/** Keeps a new pod from bypassing the rules of these subresources. */
export function enforceNewPodRules(pod: Pod): void {
  enforce(pod, (findings) => checkNewPod(pod, findings));
}

function bindingConflict({ metadata, spec }: Pod): string | undefined {
  if (metadata.deletionTimestamp) return 'is being deleted, cannot be assigned to a host';
  if (spec!.nodeName) return `is already assigned to node "${spec!.nodeName}"`;
  return spec!.schedulingGates?.length ? 'has non-empty .spec.schedulingGates' : undefined;
}

function withField(pod: Pod, field: keyof PodSpec, from: Pod): Pod {
  return { ...pod, spec: { ...pod.spec!, [field]: from.spec?.[field] } };
}

function enforce({ metadata }: Pod, rules: (findings: Findings) => void): void {
  const findings = new Findings();
  rules(findings);
  if (!findings.clean) throw invalid(podKind, metadata.name, findings.causes);
}
