// Explains an event for which a kind from `defineHandlers` has no function. Pure.
import type { DurableDefinition } from '../definition/definition.ts';

/** The end of the error's message. It is empty for a machine, and for a mutation or a handler that exists. */
export function unknownMethodAdvice(
  definition: Pick<DurableDefinition, 'handlers' | 'replies'>,
  type: string,
): string {
  if (!definition.handlers || definition.handlers.names.has(type)) return '';
  if (Object.hasOwn(definition.replies ?? {}, type)) return ': it is a query, which can only be called';
  // A page can get this text, so it names no other method.
  return ': the name is wrong, or a deploy has removed the method';
}
