// The checks of users' actors that need no invariant: stuck and stopped actors, and actors that wait for each other.
import { resultOf } from '../../actors/machines/index.ts';
import type { ActorRecord, StuckCause } from '../../actors/runtime/index.ts';
import type { Problem } from './check.ts';
import { labelOf, type ObjectIndex } from './objects.ts';

/** Work with these reasons waits for something outside its actor. */
const MAY_END: readonly StuckCause['reason'][] = ['OutboxBlocked', 'KeepsFailing', 'NoResult'];

/** The first actor that is stuck, has stopped or is in a deadlock. */
export function actorProblem(objects: ObjectIndex): Problem | undefined {
  for (const { key, object, halt, awaited = [] } of objects.all()) {
    const cycle = awaited.length > 0 ? cycleFrom(key, (one) => objects.at(one)?.awaited ?? []) : undefined;
    if (!cycle && !halt) continue;
    const subject = labelOf(object);
    const related = cycle?.map((one) => labelOf(objects.at(one)!.object)) ?? [subject];
    return {
      subject,
      related,
      message: `${subject} ${cycle ? `is in a deadlock: ${related.join(' → ')}` : halt}`,
    };
  }
  return undefined;
}

/** Why the actor cannot proceed, as the end of a sentence. `counts` selects among the causes of a stuck actor. */
export function haltOf(
  { actor }: ActorRecord,
  counts: (cause: StuckCause) => boolean = () => true,
): { readonly check: 'stuck' | 'stopped'; readonly text: string } | undefined {
  const { error } = resultOf(actor.machine);
  if (error !== undefined)
    return { check: 'stopped', text: `has stopped, because no onError handles this error: ${error}` };
  // A receiver may defer a message until a client acts, as a lock does.
  const cause = actor.stuck?.find((one) => !MAY_END.includes(one.reason) && counts(one));
  return cause && { check: 'stuck', text: `is stuck (${cause.reason}): ${cause.message}` };
}

/** The keys of the actors whose reply this one waits for. */
export function awaitedBy(record: ActorRecord | undefined): string[] {
  return (record?.actor.outgoing?.messages ?? []).flatMap((one) => ('to' in one && one.call ? one.to : []));
}

/** The keys along a chain of waits that leads from `start` back to it, if there is one. */
export function cycleFrom(start: string, awaited: (key: string) => readonly string[]): string[] | undefined {
  const paths = new Map([[start, [start]]]);
  for (const [key, path] of paths)
    for (const next of awaited(key)) {
      if (next === start) return [...path, start];
      if (!paths.has(next)) paths.set(next, [...path, next]);
    }
  return undefined;
}
