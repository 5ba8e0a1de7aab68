// Restricts what a node may change on its own Node object, like Kubernetes' NodeRestriction: labels except the
// restricted ones, taints only at creation, and never the pod CIDR. The resulting object is checked, because a request
// can remove fields without naming them. Pure.
import type { ActorId } from '../../../messaging/identity.ts';
import { isTooDeep, sameJson } from '../../../schemas/json.ts';
import type { NodeSpec } from '../../../schemas/node.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';
import { applyDocument } from '../../resources/index.ts';
import { forbidden } from './errors.ts';

/** Labels in the Kubernetes domains that a kubelet may set. */
const KUBELET_LABELS: ReadonlySet<string> = new Set([
  'kubernetes.io/hostname',
  'kubernetes.io/arch',
  'kubernetes.io/os',
  'beta.kubernetes.io/arch',
  'beta.kubernetes.io/os',
  'beta.kubernetes.io/instance-type',
  'failure-domain.beta.kubernetes.io/region',
  'failure-domain.beta.kubernetes.io/zone',
  'topology.kubernetes.io/region',
  'topology.kubernetes.io/zone',
]);
const KUBERNETES_DOMAIN = /(^|\.)(kubernetes|k8s)\.io$/;
const KUBELET_DOMAIN = /(^|\.)(kubelet|node)\.kubernetes\.io$/;

/** A node's write to its own object: the full object at creation, and later a patch or an `apply` document. */
export interface NodeWrite {
  readonly verb: string;
  readonly body: unknown;
}

/** Throws FORBIDDEN if the write would change a restricted field. */
export function checkOwnNode(
  node: string,
  id: ActorId,
  write: NodeWrite,
  before: KubeObject | undefined,
): void {
  // The API rejects a body that is nested too deeply, and merging it here would be unsafe.
  if (isTooDeep(write.body)) return;
  const after = applyWrite(write, before);
  const [oldLabels, newLabels] = [before?.metadata?.labels ?? {}, (after.metadata?.labels ?? {}) as Labels];
  const keys = [...new Set([...Object.keys(oldLabels), ...Object.keys(newLabels)])];
  const refused = keys.filter((key) => !isAllowedNodeLabel(key) && oldLabels[key] !== newLabels[key]);
  if (refused.length > 0) {
    const list = refused.sort().join(', ');
    throw forbidden(id, `node "${node}" is not allowed to set the following labels: ${list}`);
  }
  const [oldSpec, newSpec] = [before?.spec, after.spec] as (NodeSpec | undefined)[];
  if (
    !sameJson(oldSpec?.podCIDR ?? '', newSpec?.podCIDR ?? '') ||
    !sameJson(oldSpec?.podCIDRs ?? [], newSpec?.podCIDRs ?? [])
  )
    throw forbidden(id, `node "${node}" is not allowed to modify podCIDR`);
  // A dangling owner would get the Node deleted, and the node could then recreate itself with different taints.
  if (!sameJson(before?.metadata.ownerReferences ?? [], after.metadata?.ownerReferences ?? []))
    throw forbidden(id, `node "${node}" is not allowed to modify ownerReferences`);
  if (!before) return;
  if (!sameJson(oldSpec?.taints ?? [], newSpec?.taints ?? []))
    throw forbidden(id, `node "${node}" is not allowed to modify taints`);
}

type Labels = Readonly<Record<string, unknown>>;

function applyWrite({ verb, body }: NodeWrite, before: KubeObject | undefined): Partial<KubeObject> {
  if (!before) return (body ?? {}) as Partial<KubeObject>;
  if (verb === 'apply') return applyDocument(before, { metadata: {}, ...(body as object) } as KubeObject);
  return (mergePatch(before, body) ?? {}) as Partial<KubeObject>;
}

/** Whether a node may set this label on itself. */
export function isAllowedNodeLabel(key: string): boolean {
  const domain = key.includes('/') ? key.slice(0, key.indexOf('/')) : '';
  if (/(^|\.)node-restriction\.kubernetes\.io$/.test(domain)) return false;
  return !KUBERNETES_DOMAIN.test(domain) || KUBELET_DOMAIN.test(domain) || KUBELET_LABELS.has(key);
}
