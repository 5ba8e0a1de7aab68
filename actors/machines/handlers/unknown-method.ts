// Explains an event for which a kind from `defineHandlers` has no function. Pure.
import type { CommonDefinition, DurableDefinition } from '../definition/definition.ts';
import { isPresenceEvent } from '../record/stored-members.ts';

/** The end of the error's message. It is empty for a machine, and for a function that exists. */
export function unknownMethodAdvice(
  definition: CommonDefinition & Partial<Pick<DurableDefinition, 'handlers' | 'replies' | 'presence'>>,
  type: string,
): string {
  const names = Object.keys(definition.replies ?? {});
  if (!definition.handlers || names.includes(type)) return '';
  const methods = names.filter((name) => !isPresenceEvent(definition, name));
  return `: the name is wrong, or a deploy has removed the method; the methods are ${methods.join(', ')}`;
}
