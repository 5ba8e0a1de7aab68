// Waits briefly for the claims of a newly bound pod. Some claims are bound or provisioned only after a node is chosen,
// and that can fail.
import type { EffectScope } from '../kernel/registry/definition.ts';
import { storageTableOf } from '../volume/table.ts';
import { claimKey, claimsOf } from '../volume/uses.ts';

/** Time to wait before the caller checks again whether the pod can get its volumes on the node. */
const WITHIN_MS = 2_000;

/** Resolves to false if a claim is still unbound after the wait, or immediately if provisioning failed on this node. */
export function hasVolumes(
  { object, view, world, signal }: EffectScope,
  node: string,
): Promise<boolean> | boolean {
  const keys = claimsOf(object).map(({ claim }) => claimKey(object.metadata.namespace, claim));
  const table = storageTableOf(view);
  const areBound = () => keys.every((key) => table.claim(key)?.object.status?.phase === 'Bound');
  const isKnown = () => areBound() || keys.some((key) => table.claim(key)?.failedOn.includes(node));
  if (isKnown()) return areBound();
  return new Promise((resolve) => {
    const end = () => {
      stopListening();
      timer.cancel();
      signal.removeEventListener('abort', end);
      resolve(areBound());
    };
    const stopListening = view.onChange(({ key }) => {
      if (keys.includes(key) && isKnown()) end();
    });
    const timer = world.clock.after(WITHIN_MS, end);
    signal.addEventListener('abort', end);
  });
}
