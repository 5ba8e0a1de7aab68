// The terms under which the index finds the objects of custom kinds and dead letters
// (docs/decisions/0083-index.md).

import { isUnlistedFailure } from '../../migrations/records/failed-machines.ts';
import { stuckConditionOf } from '../../schemas/custom/stuck.ts';
import { type DeadLetter, deadLetterKind } from '../../schemas/dead-letter.ts';
import { fieldText } from '../../schemas/field-selector.ts';
import type { ObjectMeta } from '../../schemas/object.ts';
import { needsActivation, shapeText } from '../machines/index.ts';
import { GC_TERM, type IndexRules, STUCK_TERM, type View, WAKE_TERM, wakeTerms } from '../runtime/index.ts';
import { fieldTerm, indexedFields } from './definition/indexed-fields.ts';
import { letterTerms } from './operations/letter-queue.ts';
import { PROPAGATION } from './verbs/verbs.ts';

export function indexRules(view: View): IndexRules {
  const indexed = indexedFields(view);
  return {
    termsOf(plural, record) {
      const { actor, object } = record;
      if (plural === deadLetterKind.plural) return letterTerms(object as DeadLetter);
      const terms = { ...wakeTerms(record, needsActivation(record)) };
      if (isCollected(object.metadata)) terms[GC_TERM] = 0;
      if (actor.stuck || actor.quarantine || stuckConditionOf(object)) terms[STUCK_TERM] = 0;
      for (const field of indexed.byPlural.get(plural) ?? [])
        terms[fieldTerm(plural, field, fieldText(object, field))] = 0;
      return terms;
    },
    schemas: () => indexed.schemas,
    isLaterTerm: (record, term) => term === WAKE_TERM && isUnlistedFailure(record),
    shapeText,
  };
}

/** See {@link GC_TERM}. */
export function isCollected({ ownerReferences, deletionTimestamp, finalizers }: ObjectMeta): boolean {
  if (ownerReferences?.length) return true;
  return (
    deletionTimestamp !== undefined && Object.values(PROPAGATION).some((one) => finalizers?.includes(one))
  );
}
