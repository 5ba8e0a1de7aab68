// Validates updates of a Pod's spec. Few fields are mutable, since its containers are already running.
import { describeChanges, withChangeList } from '../changes.ts';
import type { Findings } from '../findings.ts';
import type { Toleration } from './affinity.ts';
import { checkAppArmorAnnotations, checkAppArmorUpdate } from './apparmor.ts';
import type { Container } from './container.ts';
import type { Pod } from './kind.ts';
import type { PodSpec } from './pod-spec.ts';

const MAY_CHANGE =
  'pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,' +
  '`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),' +
  '`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)';

/** Reports the changes that Kubernetes rejects. */
export function checkPodUpdate(before: Pod, after: Pod, findings: Findings): void {
  const [oldValue, newValue] = [before.spec!, after.spec!];
  for (const field of ['containers', 'initContainers'] as const) {
    if ((oldValue[field] ?? []).length !== (newValue[field] ?? []).length) {
      findings.forbidden(`spec.${field}`, 'pod updates may not add or remove containers');
      return;
    }
  }
  checkAppArmorUpdate(before, after, findings);
  if (oldValue === newValue) return;
  checkDeadline(oldValue.activeDeadlineSeconds, newValue.activeDeadlineSeconds, findings);
  checkTolerations(oldValue.tolerations ?? [], newValue.tolerations ?? [], findings);
  const gates = new Set(oldValue.schedulingGates?.map(({ name }) => name));
  for (const { name } of newValue.schedulingGates ?? []) {
    if (!gates.has(name)) {
      const detail = `only deletion is allowed, but found new scheduling gate '${name}'`;
      findings.forbidden('spec.schedulingGates', detail);
    }
  }
  const changes = describeChanges(oldValue, withoutAllowed(oldValue, newValue), 'spec');
  if (changes.length > 0) findings.forbidden('spec', withChangeList(MAY_CHANGE, changes));
}

/** Reports fields that may not be set when a pod is created. */
export function checkNewPod(pod: Pod, findings: Findings): void {
  const { spec } = pod;
  checkAppArmorAnnotations(pod, findings);
  if (spec!.ephemeralContainers?.length) {
    findings.forbidden(
      'spec.ephemeralContainers',
      'cannot be set on create; use the ephemeralcontainers updater instead',
    );
  }
  if (spec!.nodeName && spec!.schedulingGates?.length) {
    findings.forbidden('spec.nodeName', 'cannot be set until all schedulingGates have been cleared');
  }
}

/** Ephemeral containers can only be added. */
export function checkEphemeralUpdate(before: Pod, after: Pod, findings: Findings): void {
  const byName = new Map(after.spec!.ephemeralContainers?.map((one) => [one.name, one]));
  for (const old of before.spec!.ephemeralContainers ?? []) {
    const next = byName.get(old.name);
    if (describeChanges(old, next, '').length === 0) continue;
    const detail = `existing ephemeral containers "${old.name}" may not be ${next ? 'changed' : 'removed'}`;
    findings.forbidden('spec.ephemeralContainers', detail);
  }
}

function checkDeadline(oldValue: number | undefined, newValue: number | undefined, findings: Findings): void {
  const path = 'spec.activeDeadlineSeconds';
  if (oldValue === undefined || oldValue === newValue) return;
  if (newValue === undefined)
    findings.invalid(path, newValue, 'must not update from a positive integer to nil value');
  else if (newValue > oldValue)
    findings.invalid(path, newValue, 'must be less than or equal to previous value');
}

function checkTolerations(
  oldValue: readonly Toleration[],
  newValue: readonly Toleration[],
  findings: Findings,
): void {
  const identity = ({ key, operator, value, effect }: Toleration) =>
    JSON.stringify([key, operator, value, effect]);
  const kept = new Set(newValue.map(identity));
  if (!oldValue.every((old) => kept.has(identity(old)))) {
    findings.forbidden(
      'spec.tolerations',
      'existing toleration can not be modified except its tolerationSeconds',
    );
  }
}

/** The new spec with every mutable field reset to its old value. */
function withoutAllowed(oldValue: PodSpec, newValue: PodSpec): PodSpec {
  const images = (next: Container[] | undefined, old: Container[] | undefined) =>
    next?.map((container, i) => ({ ...container, image: old?.[i]?.image }));
  const gated = (oldValue.schedulingGates ?? []).length > 0;
  return {
    ...newValue,
    containers: images(newValue.containers, oldValue.containers)!,
    initContainers: images(newValue.initContainers, oldValue.initContainers),
    activeDeadlineSeconds: oldValue.activeDeadlineSeconds,
    tolerations: oldValue.tolerations,
    schedulingGates: oldValue.schedulingGates,
    // While a pod has scheduling gates, its node selector and affinity may still be narrowed.
    ...(gated ? { nodeSelector: oldValue.nodeSelector, affinity: oldValue.affinity } : {}),
  };
}
