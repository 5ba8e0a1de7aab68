// The annotations of a hosted kind's CustomResourceDefinition that describe its releases and a requested rollback.

import { withLists } from '../../migrations/objects/checked-release.ts';
import type { KubeObject } from '../object.ts';
import { CHECKED_RELEASE } from './definition.ts';
import type { Outline } from './outline.ts';

/** Written by `troupe actor rollback`. */
export const ROLLBACK = 'troupe.dev/rollback';

// COMPAT(0.11.0): it stores an entry with this ID among the releases.
const FORMAT_MARK = 'format-5';

/** The hash in `handlers` of an event that has a reply and no transition. */
export const QUERY_HASH = '6eb105e4';

export interface StartedRelease {
  /** Unlike the digest, it covers the handlers and the names of `upgrades`. Replicas announce it in heartbeats. */
  readonly id: string;
  /** The digest that its records have. */
  readonly digest: string;
  /** Its record version. */
  readonly version: number;
  /** The names of its `upgrades`, without those that a later release has replaced. Absent before Troupe 0.13.0. */
  readonly upgrades?: readonly string[];
  /** By event type, a hash of where the machine handles it. */
  readonly handlers: Readonly<Record<string, string>>;
  /** Increases whenever a release starts after another one. */
  readonly serial: number;
  /** The epoch milliseconds of that start or, if later, of the start that followed it. */
  readonly activeAt: number;
  /** Absent for a release of Troupe 0.3.0, and if the annotation has no room for it. */
  readonly outline?: Outline;
  /** By the name of each schedule, a digest of its event. Absent for a release of Troupe 0.6.0 or earlier. */
  readonly schedules?: Readonly<Record<string, string>>;
}

/** By the path of each declared field, the type of its initial value. It is empty for one such as `null`. */
export type FieldTypes = Readonly<Record<string, string>>;

export interface PublishedFields {
  readonly types: FieldTypes;
  /** The last type of each field that has had one in this record version, since actors keep a removed field. */
  readonly lastTypes: FieldTypes;
  // COMPAT(0.11.0): its records do not list the nested fields that their actors have deleted.
  /** The nested fields of the first release that published any fields. */
  readonly firstNested: readonly string[];
  // COMPAT(0.12.0): that release does not write these two fields, and drops them.
  /** The source digests of the recent releases, in the order of their last starts. */
  readonly sources?: readonly string[];
  /** Only a record with `hasUndeclared` can have a field that `types` lacks. */
  readonly isChecked?: boolean;
}

/** The release that started last. */
export interface CheckedRelease {
  readonly digest: string;
  /** The digest of the release that it replaced. */
  readonly previous?: string;
  readonly version: number;
  readonly states: readonly string[];
  readonly invokes: readonly { readonly id: string; readonly src: string }[];
  /** The recent releases, in the order in which they first started. */
  readonly releases: readonly StartedRelease[];
  /** Identifies how it derives status, expiry and schedules, with the digests of the releases that do so alike. */
  readonly derived: { readonly digest: string; readonly releases: readonly string[] };
  // COMPAT(0.7.0): that release does not write this field, and drops it.
  /** For each release from `defineHandlers` that has left `releases`, a digest of the names of its methods. */
  readonly formerMethods?: readonly string[];
  // COMPAT(0.11.0): without this, it gives new work the long idempotency keys of 0.5.0.
  readonly shortKeys?: true;
  // COMPAT(0.11.0): that release does not write this field, and drops it.
  readonly fields?: PublishedFields;
}

/** It applies to the releases up to `serial`, so it ends for one that is deployed again. */
export interface Rollback {
  readonly serial: number;
  /** The record version to write. */
  readonly version: number;
  /** For each state that the former release lacks, the state in which its actors continue. */
  readonly moves: Readonly<Record<string, string>>;
}

export interface Releases {
  readonly checked?: CheckedRelease;
  /** In the order in which they first started. */
  readonly started: readonly StartedRelease[];
  readonly rollback?: Rollback;
}

const parsed = new WeakMap<object, Releases>();

/** An annotation that is not well-formed counts as absent. */
export function releasesOf(definition: KubeObject | undefined): Releases {
  const annotations = definition?.metadata.annotations;
  if (!annotations) return { started: [] };
  if (!parsed.has(annotations)) {
    const stored = parse<CheckedRelease>(annotations[CHECKED_RELEASE], ({ states }) => Array.isArray(states));
    const checked = stored && withLists(stored);
    const rollback = parse<Rollback>(
      annotations[ROLLBACK],
      ({ serial, version, moves }) =>
        Number.isInteger(serial) &&
        Number.isInteger(version) &&
        version >= 1 &&
        Object.values(moves).every((state) => typeof state === 'string'),
    );
    const listed = Array.isArray(checked?.releases) ? checked.releases.filter((one) => one?.handlers) : [];
    const started = listed.filter(({ id }) => id !== FORMAT_MARK);
    parsed.set(annotations, { checked, started, rollback });
  }
  return parsed.get(annotations)!;
}

/** The releases by their last start, the latest first. */
export function latestFirst({ started }: Pick<Releases, 'started'>): StartedRelease[] {
  return [...started].sort((left, right) => right.serial - left.serial);
}

function parse<T>(text: string | undefined, isValid: (value: T) => boolean): T | undefined {
  try {
    const value = JSON.parse(text ?? '');
    return isValid(value) ? value : undefined;
  } catch {
    return undefined;
  }
}
