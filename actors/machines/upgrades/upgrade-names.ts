// The names of the entries of `upgrades`. Pure.
//
// A record stores only how many entries it has been through. So each release publishes its names, and all releases must
// agree on the entry at each position. A rollback frees the positions that it has undone.

import { sha256 } from '../../../messaging/system/digest.ts';
import { latestFirst, type Releases } from '../../../schemas/custom/releases.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { mandatory, must } from '../../../schemas/options.ts';
import type { RecordCodec } from '../../runtime/index.ts';

const MAX_NAME_LENGTH = 100;
const DERIVED_NAME = /^rename(States|Invokes|Timers)\(/;

export const UPGRADE_NAME = mandatory(
  must(
    "a non-empty string, as in { name: 'cents-to-total', up, down }",
    (name) => typeof name === 'string' && name !== '',
  ),
);

/** The name of a helper's entry. It omits the source text of functions, which a bundler can change. */
export function derivedName(
  helper: string,
  pairs: object,
  options: Readonly<Record<string, unknown>>,
): string {
  const renamed = Object.entries(pairs).map(([from, to]) => `${from}=${typeof to === 'string' ? to : '*'}`);
  const scope = Object.entries(options).flatMap(([key, value]) => (value ? `${key} ${value}` : []));
  const text = [...renamed.sort(), ...scope].join(', ');
  const shown = text.length > 70 ? `${text.slice(0, 60)} ${sha256(text).slice(0, 8)}` : text;
  return `${helper}(${shown})`;
}

/** Errors: `INVALID`. */
export function checkNames(names: readonly string[], kind: string): void {
  for (const [at, name] of names.entries()) {
    const refuse = (text: string) => new TroupeError('INVALID', `${kind}: upgrades[${at}] ${text}`);
    if (name.length > MAX_NAME_LENGTH) throw refuse(`has a name of more than ${MAX_NAME_LENGTH} characters`);
    // A later release can repeat a renaming that another has undone.
    if (names.indexOf(name) < at && !DERIVED_NAME.test(name))
      throw refuse(`repeats the name ${JSON.stringify(name)}; remove the copy, or give it its own name`);
  }
}

export function namesOf({ upgrades = [] }: RecordCodec): string[] {
  return upgrades.map(({ name }) => name);
}

/** The first position at which both lists have an entry, and the entries differ. */
export function firstDifference(left: readonly string[], right: readonly string[]): number | undefined {
  const at = left.findIndex((name, index) => index < right.length && name !== right[index]);
  return at < 0 ? undefined : at;
}

/** A release that has started with another entry at one of the positions of this release. */
export interface Divergence {
  readonly deployed: readonly string[];
  /** The newest record version on which both agree. */
  readonly version: number;
  /** `troupe actor rollback` has asked it to undo the entry. */
  readonly isRolledBack: boolean;
  /** No release has started since. */
  readonly isLatest: boolean;
}

/** The latest first. */
export function divergences(names: readonly string[], releases: Releases): Divergence[] {
  const { rollback } = releases;
  return latestFirst(releases).flatMap(({ upgrades: deployed = [], serial }, age) => {
    const at = firstDifference(names, deployed);
    if (at === undefined) return [];
    const version = at + 1;
    const isRolledBack = rollback !== undefined && serial <= rollback.serial && rollback.version <= version;
    return { deployed, version, isRolledBack, isLatest: age === 0 };
  });
}
