// The helpers of the built-in controllers. The package exports them as `toolkit`, and the CronJob imports no others.
import type { Kind } from '../../schemas/kind.ts';
import type { Kinds } from '../../schemas/kind-types.ts';
import { findKind } from '../../schemas/kinds.ts';

export { hasCode } from '../../schemas/errors.ts';
export { sameJson } from '../../schemas/json.ts';
export { meta } from '../../schemas/meta.ts';
export { controlledBy } from '../../schemas/owner.ts';
export { timestamp } from '../../schemas/time.ts';
export { derivedStates, type ObserveScope, summarize } from '../resources/index.ts';
export type { ViewEntry } from '../runtime/index.ts';
export { type CreateBackoff, recordRefusal, requeueAfter, retryAt } from './back-off.ts';
export { tryCreate, UNKNOWN_OUTCOME } from './create.ts';
export { setDeadline } from './deadline.ts';
export { limitReplicas } from './limits.ts';
export { pendingWrites } from './pending-writes.ts';

/** The schema of a built-in kind, for `owns` and `watches`. */
export function builtInKind<Plural extends keyof Kinds>(plural: Plural): Kind<Plural> {
  return findKind(plural) as Kind<Plural>;
}
