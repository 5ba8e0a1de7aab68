// Waits a moment for the volumes of a pod that has just got its node: some are found or made only then, or cannot be.
import type { EffectScope } from '../kernel/registry/definition.ts';
import { storageTableOf } from '../volume/table.ts';
import { claimKey, claimsOf } from '../volume/uses.ts';

/** After so long it is looked at again whether the pod can have them there. */
const WITHIN_MS = 2_000;

/** False when one of its claims has no volume yet, at once when none could be made on this node. */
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
