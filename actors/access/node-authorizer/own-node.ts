// Restricts what a node may change on its own Node object, like Kubernetes' NodeRestriction: labels except the
// restricted ones, taints only at creation, and never the pod CIDR. The resulting object is checked, because a request
// can remove fields without naming them. Pure.
import type { ActorId } from '../../../messaging/identity.ts';
import type { NodeSpec } from '../../../schemas/node.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import { isTooDeep } from '../../../schemas/validate.ts';
import { applyDocument } from '../../kernel/api/merge.ts';
import { forbidden } from './words.ts';

/** Labels in the Kubernetes domains that a kubelet may set. */
const KUBELETS: ReadonlySet<string> = new Set([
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
export interface Written {
  readonly verb: string;
  readonly body: unknown;
}

/** Throws FORBIDDEN if the write would change a restricted field. */
export function checkOwnNode(
  node: string,
  id: ActorId,
  written: Written,
  before: KubeObject | undefined,
): void {
  // The API rejects a body that is nested too deeply, and merging it here would be unsafe.
  if (isTooDeep(written.body)) return;
  const after = outcomeOf(written, before);
  const [had, has] = [before?.metadata?.labels ?? {}, (after.metadata?.labels ?? {}) as Labels];
  const keys = [...new Set([...Object.keys(had), ...Object.keys(has)])];
  const refused = keys.filter((key) => !mayLabel(key) && had[key] !== has[key]);
  if (refused.length > 0) {
    const list = refused.sort().join(', ');
    throw forbidden(id, `node "${node}" is not allowed to set the following labels: ${list}`);
  }
  const [was, is] = [before?.spec, after.spec] as (NodeSpec | undefined)[];
  if (!sameJson(was?.podCIDR ?? '', is?.podCIDR ?? '') || !sameJson(was?.podCIDRs ?? [], is?.podCIDRs ?? []))
    throw forbidden(id, `node "${node}" is not allowed to modify podCIDR`);
  // A dangling owner would get the Node deleted, and the node could then recreate itself with different taints.
  if (!sameJson(before?.metadata.ownerReferences ?? [], after.metadata?.ownerReferences ?? []))
    throw forbidden(id, `node "${node}" is not allowed to modify ownerReferences`);
  if (!before) return;
  if (!sameJson(was?.taints ?? [], is?.taints ?? []))
    throw forbidden(id, `node "${node}" is not allowed to modify taints`);
}

type Labels = Readonly<Record<string, unknown>>;

function outcomeOf({ verb, body }: Written, before: KubeObject | undefined): Partial<KubeObject> {
  if (!before) return (body ?? {}) as Partial<KubeObject>;
  if (verb === 'apply') return applyDocument(before, { metadata: {}, ...(body as object) } as KubeObject);
  return (mergePatch(before, body) ?? {}) as Partial<KubeObject>;
}

/** Whether a node may set this label on itself. */
export function mayLabel(key: string): boolean {
  const domain = key.includes('/') ? key.slice(0, key.indexOf('/')) : '';
  if (/(^|\.)node-restriction\.kubernetes\.io$/.test(domain)) return false;
  return !KUBERNETES_DOMAIN.test(domain) || KUBELET_DOMAIN.test(domain) || KUBELETS.has(key);
}
