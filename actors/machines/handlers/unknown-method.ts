// Explains an event for which a kind from `defineHandlers` has no function. Pure.
import type { CommonDefinition, DurableDefinition } from '../definition/definition.ts';

/** The end of the error's message. It is empty for a machine, and for a function that exists. */
export function unknownMethodAdvice(
  definition: CommonDefinition & Partial<Pick<DurableDefinition, 'handlers' | 'replies'>>,
  type: string,
): string {
  if (!definition.handlers || Object.hasOwn(definition.replies ?? {}, type)) return '';
  // A page can get this text, so it names no other method.
  return ': the name is wrong, or a deploy has removed the method';
}
