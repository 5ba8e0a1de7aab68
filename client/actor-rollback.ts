// Asks the replicas of a user's kind to prepare its stored actors for an earlier release.
import { definitionKind } from '../schemas/custom/definition.ts';
import {
  latestFirst,
  type Releases,
  ROLLBACK,
  type Rollback,
  releasesOf,
} from '../schemas/custom/releases.ts';
import { TroupeError } from '../schemas/errors.ts';
import { groupOf, type Kind, resourceOf } from '../schemas/kind.ts';
import type { Client } from './client.ts';

export function definitionName(kind: Kind): string {
  return `${resourceOf(kind)}.${groupOf(kind)}`;
}

interface RequestedRollback {
  readonly version: number;
  /** The record versions that must disappear. */
  readonly newer: number[];
  /** The names in the new moves that are a state of no recent release. */
  readonly unknownStates: string[];
}

/** Adds to an earlier request for the same release. */
export async function requestRollback(
  client: Client,
  kind: Kind,
  { version, moves = {} }: Partial<Omit<Rollback, 'serial'>>,
): Promise<RequestedRollback> {
  const name = definitionName(kind);
  const releases = releasesOf(await client.get(definitionKind.plural, name));
  const [latest, former = latest] = latestFirst(releases);
  if (!latest)
    throw new TroupeError(
      'CONFLICT',
      `${name}: its service must first be upgraded to this version of Troupe`,
    );
  const { serial } = latest;
  const earlier =
    releases.rollback && releases.rollback.serial >= former!.serial ? releases.rollback : undefined;
  const isSame = earlier?.serial === serial;
  const request: Rollback = {
    serial,
    version: version ?? (isSame ? earlier.version : Math.min(latest.version, former!.version)),
    moves: { ...earlier?.moves, ...moves },
  };
  const annotations = { [ROLLBACK]: JSON.stringify(request) };
  await client.patch(definitionKind.plural, name, { metadata: { annotations } });
  const newest = Math.max(...releases.started.map((one) => one.version));
  const all = Array.from({ length: newest }, (_, at) => at + 1);
  return {
    version: request.version,
    newer: all.filter((one) => one > request.version),
    unknownStates: unknownStates(releases, Object.entries(moves).flat()),
  };
}

/** Moves apply after `down`, which can rename states. So a name can be judged only if the earlier release is known. */
function unknownStates({ started }: Releases, names: readonly string[]): string[] {
  const charts = started.map(({ outline }) => outline?.[0]?.states);
  if (charts.length < 2 || charts.includes(undefined)) return [];
  const known = new Set(charts.flatMap((states = []) => states.map(({ path }) => path)));
  return [...new Set(names)].filter((name) => !known.has(name));
}
