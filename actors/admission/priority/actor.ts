// The PriorityClass actor. It is passive and only stores a priority value.
import { TroupeError } from '../../../schemas/errors.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { PRIORITY_API_VERSION, priorityClassKind, SYSTEM_CLASSES } from '../../../schemas/priority-class.ts';
import { validateUpdate } from '../../../schemas/validate.ts';
import { defineActor } from '../../kernel/registry/definition.ts';
import { passiveMachine } from '../../kernel/registry/passive.ts';

export const PriorityClass = defineActor({
  kind: priorityClassKind,
  machine: passiveMachine,
  decodeEvent() {
    throw new TroupeError('BAD_REQUEST', 'a PriorityClass accepts only API verbs');
  },
  effects: {},
  checkUpdate: (before, after) => void orThrow(validateUpdate(before, after)),
});

/** The system PriorityClasses that every cluster is created with. */
export const SYSTEM_PRIORITY_CLASSES = Object.entries(SYSTEM_CLASSES).map(
  ([name, { value, description }]) => ({
    apiVersion: PRIORITY_API_VERSION,
    kind: 'PriorityClass',
    metadata: { name },
    value,
    description,
  }),
);
