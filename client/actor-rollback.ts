// Asks the replicas of a user's kind to prepare its stored actors for an earlier release.
import { definitionKind } from '../schemas/custom/definition.ts';
import { latestFirst, ROLLBACK, type Rollback, releasesOf } from '../schemas/custom/releases.ts';
import { TroupeError } from '../schemas/errors.ts';
import { groupOf, type Kind, resourceOf } from '../schemas/kind.ts';
import type { Client } from './client.ts';

export function definitionName(kind: Kind): string {
  return `${resourceOf(kind)}.${groupOf(kind)}`;
}

/** Adds to an earlier request for the same release. Resolves to its record version, and those that must disappear. */
export async function requestRollback(
  client: Client,
  kind: Kind,
  { version, moves = {} }: Partial<Omit<Rollback, 'serial'>>,
): Promise<{ version: number; newer: number[] }> {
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
  return { version: request.version, newer: all.filter((one) => one > request.version) };
}
