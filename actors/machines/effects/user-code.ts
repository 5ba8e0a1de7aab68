// Runs users' code in its own async context, and reports its exceptions.

import type { ErrorSource } from '../../../messaging/error-hook.ts';
import { failureTitle } from '../../../messaging/history.ts';
import { detached } from '../../../messaging/system/detached.ts';
import { summaryOf } from '../../../messaging/telemetry/summary.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { orElse } from '../../../schemas/errors.ts';
import { withoutLastLines } from '../../../schemas/last-lines.ts';
import { actorAttributes } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { messageOf } from '../record/stored-machine.ts';

const MAX_MESSAGE_LENGTH = 500;
const MAX_STACK_LENGTH = 4_000;
const MAX_CAUSES = 3;

export type CodeSource = Omit<ErrorSource, 'kind' | 'namespace' | 'id'>;

export function runUserCode<T>(span: Span | undefined, work: () => T): T {
  return detached(span?.run ? () => span.run!(work) : work);
}

/** Any value can be thrown, also one that cannot be converted to a string. */
export function shortMessageOf(error: unknown): string {
  return orElse('', () => messageOf(error)).slice(0, MAX_MESSAGE_LENGTH);
}

/** With the stacks of its causes. The other fields of an error can hold credentials, so they are never logged. */
export function stackOf(error: unknown, causes = MAX_CAUSES): string | undefined {
  return orElse(undefined, () => {
    const { stack, cause } = error as Error;
    const inner = cause && causes > 0 && stackOf(cause, causes - 1);
    return (
      stack && `${withoutLastLines(stack).slice(0, MAX_STACK_LENGTH)}${inner ? `\nCaused by: ${inner}` : ''}`
    );
  });
}

/** The fields that name an actor and its work in a log entry. */
export function logFieldsOf(
  { actor, definition }: Pick<DurableOwner, 'actor' | 'definition'>,
  work?: string,
): { summary: string | undefined; key: string } {
  return { summary: summaryOf(definition.kind.kind, actor.id, work), key: actor.key };
}

/** The span of one run of a user's function. Without a parent, it starts a trace. */
export function runSpan(
  { host, actor: { id }, definition }: DurableOwner,
  { name, attempt = 1 }: Pick<CodeSource, 'name' | 'attempt'>,
  parent: string | undefined,
): Span | undefined {
  return host.world.tracer?.start(`${id.plural} run ${name}`, {
    parent,
    attributes: { ...actorAttributes(definition.kind.kind, id, name), 'troupe.attempt': attempt },
    keepsUnsampled: true,
  });
}

/** Adds what a log entry has of the exception. */
export function recordException(span: Span | undefined, error: unknown): void {
  span?.recordException?.({
    name: orElse('Error', () => String((error as Error).name ?? 'Error')).slice(0, MAX_MESSAGE_LENGTH),
    message: shortMessageOf(error),
    stack: stackOf(error),
  });
}

/** Logs the exception, and passes it to the hook. */
export function reportError(owner: DurableOwner, error: unknown, source: CodeSource, span?: Span): void {
  const fields = {
    ...logFieldsOf(owner, source.name),
    message: shortMessageOf(error),
    stack: stackOf(error),
  };
  runUserCode(span, () => owner.host.world.trace.log('warn', failureTitle(source), fields));
  callErrorHook(owner, error, source, span);
}

/** Passes the exception to its span and to the hook. Nothing waits for the hook, and its own failure is only logged. */
export function callErrorHook(owner: DurableOwner, error: unknown, source: CodeSource, span?: Span): void {
  recordException(span, error);
  const { onError, trace } = owner.host.world;
  if (!onError) return;
  const { name, namespace } = owner.actor.id;
  const actor = { kind: owner.definition.kind.kind, namespace, id: idOf({ metadata: { name } }) };
  runUserCode(span, async () => onError(error, { ...actor, ...source })).catch((thrown: unknown) =>
    trace.log('warn', 'onError failed', { message: shortMessageOf(thrown), stack: stackOf(thrown) }),
  );
}

/** Reports that the scope of this handler or mutation was used after its end. */
export function reportLateUse(owner: DurableOwner, error: unknown, name: string): void {
  reportError(owner, error, { type: 'handler', name });
}
