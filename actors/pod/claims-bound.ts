// Waits briefly for the claims of a newly bound pod. Some claims are bound or provisioned only after a node is chosen,
// and that can fail.
import type { Pod } from '../../schemas/pod/kind.ts';
import type { EffectScope } from '../machines/index.ts';
import { claimKey, podClaimsOf } from '../volume/pod-claims.ts';
import { storageTableOf } from '../volume/table.ts';

/** Time to wait before the caller checks again whether the pod can get its volumes on the node. */
const CLAIM_WAIT_MS = 2_000;

/** Resolves to false if a claim is still unbound after the wait, or immediately if provisioning failed on this node. */
export function waitForBoundClaims(
  { object, view, world, signal }: EffectScope<Pod>,
  node: string,
): Promise<boolean> | boolean {
  const keys = podClaimsOf(object).map(({ claim }) => claimKey(object.metadata.namespace, claim));
  const table = storageTableOf(view);
  const areBound = () => keys.every((key) => table.claim(key)?.object.status?.phase === 'Bound');
  const isDecided = () => areBound() || keys.some((key) => table.claim(key)?.failedOn.includes(node));
  if (isDecided()) return areBound();
  return new Promise((resolve) => {
    const finish = () => {
      stopListening();
      timer.cancel();
      signal.removeEventListener('abort', finish);
      resolve(areBound());
    };
    const stopListening = view.onChange(({ key }) => {
      if (keys.includes(key) && isDecided()) finish();
    });
    const timer = world.clock.after(CLAIM_WAIT_MS, finish);
    signal.addEventListener('abort', finish);
  });
}
