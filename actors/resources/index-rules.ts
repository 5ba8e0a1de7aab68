// The terms under which the index finds the objects of custom kinds (docs/decisions/0083-index.md).
import { needsActivation } from '../machines/index.ts';
import { type IndexRules, type View, wakeTerms } from '../runtime/index.ts';

/** Of an object that the garbage collector must know: it has owners, or its deletion waits for finalizers. */
export const GC_TERM = 'gc';
/** Of an actor that is stuck or quarantined. */
export const STUCK_TERM = 'stuck';

const NO_SCHEMAS = {};

export function indexRules(_view: View): IndexRules {
  return {
    termsOf(_plural, record) {
      const { actor, object } = record;
      const { ownerReferences, deletionTimestamp, finalizers } = object.metadata;
      const terms = { ...wakeTerms(record, needsActivation(record)) };
      if (ownerReferences?.length || (deletionTimestamp && finalizers?.length)) terms[GC_TERM] = 0;
      if (actor.stuck || actor.quarantine) terms[STUCK_TERM] = 0;
      return terms;
    },
    schemas: () => NO_SCHEMAS,
  };
}
