// Creates one pod, ReplicaSet or Job for a workload, and classifies the outcome.
import { keyOf } from '../../messaging/identity.ts';
import { hasCode, type TroupeError } from '../../schemas/errors.ts';
import type { EffectScope } from '../machines/index.ts';

/**
 * Errors after which the request may have been applied, or that are transient. The workload repeats the request
 * unchanged.
 */
export const UNKNOWN_OUTCOME = ['TIMEOUT', 'UNAVAILABLE', 'UNSURE', 'INTERNAL', 'STALE_FENCE'] as const;

/**
 * `exists`: the name is taken. `deleted`: an earlier copy of the request created the object, which has since been
 * deleted.
 */
export type Creation =
  | { readonly outcome: 'created' | 'unknown' | 'deleted' }
  | { readonly outcome: 'exists'; readonly message: string }
  | { readonly outcome: 'refused'; readonly message: string; readonly isTerminating?: true };

/** Sends `request` unless the namespace is terminating. As in Kubernetes, that refusal causes no Event. */
export async function tryCreate(
  { view, self }: EffectScope,
  request: () => Promise<unknown>,
): Promise<Creation> {
  const namespace = view.get(keyOf({ plural: 'namespaces', namespace: '', name: self.namespace }));
  if (namespace?.record.object.metadata.deletionTimestamp !== undefined) {
    const message = `unable to create new content in namespace ${self.namespace} because it is being terminated`;
    return { outcome: 'refused', message, isTerminating: true };
  }
  try {
    await request();
    return { outcome: 'created' };
  } catch (error) {
    const { message } = error as TroupeError;
    if (hasCode(error, 'CONFLICT')) return { outcome: 'deleted' };
    if (hasCode(error, 'ALREADY_EXISTS')) return { outcome: 'exists', message };
    // A webhook failure is a 500 too, but it happens before the commit, so the outcome is known.
    return hasCode(error, ...UNKNOWN_OUTCOME) && !error.details.webhook
      ? { outcome: 'unknown' }
      : { outcome: 'refused', message };
  }
}
