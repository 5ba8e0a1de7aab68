// The preconditions of a write: the object's UID and resourceVersion.

import { TroupeError } from '../../../schemas/errors.ts';
import { groupOf } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { detailsOf, qualifiedName } from '../../../schemas/qualified-resource.ts';
import type { DeleteOptions } from './delete-options.ts';
import type { VerbContext } from './verb-context.ts';

/** Rejects a request that is meant for an earlier object with the same name. */
export function checkUid(expected: string | undefined, { metadata }: KubeObject): void {
  if (!expected || expected === metadata.uid) return;
  const message = `Precondition failed: UID in precondition: ${expected}, UID in object meta: ${metadata.uid}`;
  throw new TroupeError('CONFLICT', message);
}

function matchesRevision(expected: string | undefined, { current }: VerbContext): boolean {
  if (!expected || !current) return true;
  // Every revision since the object's last change is a valid resourceVersion for it.
  const { revision, actor } = current;
  return Number(expected) >= (actor?.objectRevision ?? revision) && Number(expected) <= revision;
}

export function checkRevision(expected: string | undefined, context: VerbContext): void {
  if (matchesRevision(expected, context)) return;
  const message =
    `Operation cannot be fulfilled on ${qualifiedName(context.id)}: the object has been modified; ` +
    'please apply your changes to the latest version and try again';
  throw new TroupeError('CONFLICT', message, { details: detailsOf(context.id) });
}

/** Kubernetes has another wording for the preconditions of a delete. */
export function checkDeletePreconditions(
  { uid, resourceVersion }: NonNullable<DeleteOptions['preconditions']>,
  { metadata }: KubeObject,
  context: VerbContext,
): void {
  const { id, definition, current } = context;
  const conflict = (field: string, expected: unknown, actual: unknown, cause: string) => {
    const kind = [definition.kind.kind, groupOf(definition.kind)].filter(Boolean).join('.');
    const message =
      `Operation cannot be fulfilled on ${kind} "${id.name}": the ${field} in the precondition (${expected}) ` +
      `does not match the ${field} in record (${actual}). The object might have been ${cause}`;
    return new TroupeError('CONFLICT', message, { details: detailsOf(id) });
  };
  if (uid && uid !== metadata.uid) throw conflict('UID', uid, metadata.uid, 'deleted and then recreated');
  if (matchesRevision(resourceVersion, context)) return;
  const actual = current?.actor?.objectRevision ?? current?.revision;
  throw conflict('ResourceVersion', resourceVersion, actual, 'modified');
}
