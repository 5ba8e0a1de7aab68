// Finds out whether any replica serves a user's kind. Without one, nothing can set a condition on its actors.
import type { Client } from '../../client/index.ts';
import type { ActorInspection } from '../../messaging/inspection.ts';
import type { Problem } from '../../schemas/diagnosis/cause.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kind.ts';

/** Undefined if the kind is served, or if the user may not get its objects. */
export async function unservedProblem(
  client: Client,
  kind: Kind,
  namespace = '',
  name = '',
): Promise<Problem | undefined> {
  if (!kind.isSelectableByState) return undefined;
  const id = { plural: kind.plural, namespace: kind.namespaced ? namespace : '', name };
  try {
    if (!((await client.raw.ask('inspect', id)).value as ActorInspection).isUnserved) return undefined;
  } catch (error) {
    if (hasCode(error, 'FORBIDDEN', 'UNSUPPORTED')) return undefined;
    throw error;
  }
  const fix = 'start the service that passes it to serve() or hostKinds()';
  return {
    reason: 'NoHost',
    message: `no replica serves the kind ${kind.kind}, so its actors do not run; ${fix}`,
  };
}
