// What 0.6.0 has left in the records of users' actors. The kernel applies these where it reads the part, because the
// part can also be in a dead letter, or needs the kind's initial state.
import type { Fields } from './stored-record.ts';

/** Logs with packs have the marker `unreadable`, which carries no data. */
export function withoutMarker<Logs extends Fields>({
  unreadable: _,
  ...logs
}: Logs): Omit<Logs, 'unreadable'> {
  return logs;
}

/**
 * An operator's edit leaves a cleared field in `fields` and in the status. Without the fields that the status shows,
 * a cleared one gets its initial value again.
 */
export function withoutShownFields<Context extends { readonly fields?: readonly string[] }>(
  context: Context,
  status: Fields | undefined,
): Context {
  const shown = (status?.state ?? {}) as object;
  return { ...context, fields: context.fields?.filter((field) => !Object.hasOwn(shown, field)) };
}

/**
 * A dead letter has neither the sender of a failed call nor the UID of its receiver. True if it can therefore be from
 * its receiver's own timer or schedule, or from another actor.
 */
export function hasUnknownSender(spec: {
  readonly origin?: string;
  readonly release?: string;
  readonly sender?: string;
  readonly receiver?: { readonly uid?: string };
}): boolean {
  const { origin, release, sender, receiver } = spec;
  return origin === 'actor' && release !== undefined && (sender ?? receiver?.uid) === undefined;
}
