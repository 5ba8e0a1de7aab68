// Finds out whether a user's kind lacks a replica, which no condition shows.
import { noHost } from '../../client/actor-problems.ts';
import { isUnserved } from '../../client/failures.ts';
import type { Client } from '../../client/index.ts';
import type { Problem } from '../../schemas/diagnosis/cause.ts';
import type { Kind } from '../../schemas/kind.ts';

/** Undefined if the kind is served, or if the user may not get its objects. */
export async function unservedProblem(
  client: Client,
  kind: Kind,
  namespace = '',
): Promise<Problem | undefined> {
  const id = { plural: kind.plural, namespace: kind.namespaced ? namespace : '', name: '' };
  return (await isUnserved(client, id)) ? noHost(kind.kind) : undefined;
}
