// Finds the kind that an API subject addresses, and checks the subject's namespace and name against it.
import type { ApiAddress } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import { servedKind, unknownKind } from '../registry/discovery.ts';
import type { Registry } from '../registry/registry.ts';

/** Verbs that can address a collection. */
const COLLECTION_VERBS = new Set(['list', 'watch', 'usage', 'inspect', 'failures', 'keptlogs']);

/** Errors: `BAD_REQUEST`, and that of an unknown kind. */
export function addressedKind(registry: Registry, { plural, namespace, name, verb }: ApiAddress): Kind {
  const kind = servedKind(registry, plural);
  if (!kind) throw unknownKind(plural);
  if (!kind.namespaced && namespace !== '') {
    throw new TroupeError('BAD_REQUEST', `${plural} are not namespaced: the namespace must be "_"`);
  }
  const isSingleObject = !COLLECTION_VERBS.has(verb);
  if (isSingleObject && kind.namespaced && namespace === '') {
    throw new TroupeError(
      'BAD_REQUEST',
      'an empty namespace may not be set when a resource name is provided',
    );
  }
  if (isSingleObject && name === '' && verb !== 'create') {
    throw new TroupeError('BAD_REQUEST', 'resource name may not be empty');
  }
  if (verb === 'failures' && name !== '') {
    throw new TroupeError('BAD_REQUEST', 'failures are listed for a kind: the name must be "_"');
  }
  return kind;
}
