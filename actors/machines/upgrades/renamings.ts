// What the entries of `upgrades` have renamed in a record since its release stored it. The outline of that release has
// the former names. The actor's next step drops this field. Pure.

import type { ActorRecord, ActorState, Ref } from '../../runtime/index.ts';

/** One pair of `renameInvokes` or `renameTimers`. */
export interface StatedMatch {
  readonly ref: Ref;
  readonly from: string;
  readonly to: string;
  /** Its option `state`. */
  readonly state?: string;
  readonly isDown?: boolean;
}

export interface Renamings {
  /** `release.declared` with the former names, in the same order. */
  readonly declared?: readonly string[];
  /** For each machine, the path of each active state by its former path. */
  readonly states?: Readonly<Record<Ref, Readonly<Record<string, string>>>>;
  readonly matches?: readonly StatedMatch[];
}

type Release = ActorState['release'] & { readonly renamings?: Renamings };

export function renamingsOf({ actor }: ActorRecord): Renamings {
  return (actor.release as Release | undefined)?.renamings ?? { declared: actor.release?.declared };
}

/** Call it before `release.declared` is renamed. */
export function withRenamings(record: ActorRecord, fields: Renamings): ActorRecord {
  if (!record.actor.release) return record;
  const release: Release = { ...record.actor.release, renamings: { ...renamingsOf(record), ...fields } };
  return { ...record, actor: { ...record.actor, release } };
}

/** The paths of the states in a state value, starting with that of the root. */
export function pathsIn(value: unknown, path: readonly string[] = []): string[] {
  const children = typeof value === 'string' ? { [value]: {} } : (value ?? {});
  return [
    path.join('.'),
    ...Object.entries(children).flatMap(([key, inner]) => pathsIn(inner, [...path, key])),
  ];
}
