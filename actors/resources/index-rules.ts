// The terms under which the index finds the objects of custom kinds (docs/decisions/0083-index.md).
import type { ObjectMeta } from '../../schemas/object.ts';
import { needsActivation } from '../machines/index.ts';
import { type IndexRules, type View, wakeTerms } from '../runtime/index.ts';
import { PROPAGATION } from './verbs/verbs.ts';

/** Of an object that the garbage collector must know: it has owners, or its deletion waits for its dependents. */
export const GC_TERM = 'gc';
/** Of an actor that is stuck or quarantined. */
export const STUCK_TERM = 'stuck';

const NO_SCHEMAS = {};

export function indexRules(_view: View): IndexRules {
  return {
    termsOf(_plural, record) {
      const { actor, object } = record;
      const terms = { ...wakeTerms(record, needsActivation(record)) };
      if (isCollected(object.metadata)) terms[GC_TERM] = 0;
      if (actor.stuck || actor.quarantine) terms[STUCK_TERM] = 0;
      return terms;
    },
    schemas: () => NO_SCHEMAS,
  };
}

/** See {@link GC_TERM}. */
export function isCollected({ ownerReferences, deletionTimestamp, finalizers }: ObjectMeta): boolean {
  if (ownerReferences?.length) return true;
  return (
    deletionTimestamp !== undefined && Object.values(PROPAGATION).some((one) => finalizers?.includes(one))
  );
}
