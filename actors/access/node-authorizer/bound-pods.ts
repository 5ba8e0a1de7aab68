// An index of the pods bound to each node and the objects that they reference, like the graph of Kubernetes' Node
// authorizer. It is updated incrementally from the view and can lag, so callers let the view catch up before they
// refuse a request.

import { idOfKey } from '../../../messaging/identity.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { View } from '../../runtime/index.ts';
import { referencedKeys } from './references.ts';

const CLAIMS = 'persistentvolumeclaims';

interface BoundPod {
  readonly node: string;
  readonly uid: string | undefined;
  readonly keys: readonly string[];
}

export class BoundPods {
  private readonly pods = new Map<string, BoundPod>();
  /** The number of pods that reference an object, by node and then by object key. */
  private readonly counts = new Map<string, Map<string, number>>();

  constructor(view: View) {
    for (const seen of view.all('pods')) {
      this.set(seen.key, seen.record.object);
      seen.compact();
    }
    view.onChange(({ key, now }) => this.set(key, now?.record.object), ['pods']);
  }

  /** True if the pod with this key is bound to the node. */
  isBound(node: string, podKey: string): boolean {
    return this.pods.get(podKey)?.node === node;
  }

  /** True if a pod bound to the node references the object with this key. */
  isReferenced(node: string, key: string): boolean {
    return (this.counts.get(node)?.get(key) ?? 0) > 0;
  }

  /** True if the pod with this key and UID is bound to the node and references the object. */
  podReferences(node: string, pod: { readonly key: string; readonly uid: string }, key: string): boolean {
    const bound = this.pods.get(pod.key);
    return bound?.node === node && bound.uid === pod.uid && bound.keys.includes(key);
  }

  /** Keys of the claims that pods bound to the node use. */
  claimsOn(node: string): string[] {
    return [...(this.counts.get(node)?.keys() ?? [])].filter((key) => idOfKey(key).plural === CLAIMS);
  }

  private set(key: string, pod: Pod | undefined): void {
    const before = this.pods.get(key);
    if (before) this.count(before, -1);
    this.pods.delete(key);
    const node = pod?.spec?.nodeName;
    if (!pod || !node) return;
    const bound = { node, uid: pod.metadata.uid, keys: [...referencedKeys(pod)] };
    this.pods.set(key, bound);
    this.count(bound, 1);
  }

  private count({ node, keys }: BoundPod, step: 1 | -1): void {
    const counts = this.counts.get(node) ?? new Map<string, number>();
    for (const key of keys) {
      const count = (counts.get(key) ?? 0) + step;
      if (count > 0) counts.set(key, count);
      else counts.delete(key);
    }
    if (counts.size > 0) this.counts.set(node, counts);
    else this.counts.delete(node);
  }
}
