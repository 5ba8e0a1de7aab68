// The PriorityClass actor. It is passive and only stores a priority value.
import { PRIORITY_API_VERSION, priorityClassKind, SYSTEM_CLASSES } from '../../../schemas/priority-class.ts';
import { passiveActor } from '../../resources/index.ts';

export const PriorityClass = passiveActor(priorityClassKind);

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
