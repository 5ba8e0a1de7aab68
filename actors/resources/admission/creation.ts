// Refuses to create an object whose namespace or kind is missing or terminating.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { decodeRecord } from '../../runtime/index.ts';
import type { ActorDefinition, VerbHost } from '../definition/definition.ts';
import { forbidden } from './objects.ts';

type CreationHost = Pick<VerbHost, 'view' | 'bucket' | 'registry'>;

export async function checkCreation(
  host: CreationHost,
  { kind, isTerminating }: Pick<ActorDefinition, 'kind' | 'isTerminating'>,
  id: ActorId,
): Promise<void> {
  if (isTerminating && !(await exists(host, id)))
    throw new TroupeError(
      'UNSUPPORTED',
      'create not allowed while custom resource definition is terminating',
    );
  if (kind.namespaced) await checkNamespace(host, id);
}

async function exists({ view, bucket }: CreationHost, id: ActorId): Promise<boolean> {
  if (view.get(keyOf(id))) return true;
  return !view.idle.isWhole(id.plural) && (await bucket.get(keyOf(id)))?.operation === 'put';
}

/** The view may not show a new namespace yet, so a miss is checked against the store. */
async function checkNamespace(host: CreationHost, newObject: ActorId): Promise<void> {
  const { view, bucket } = host;
  const { namespace } = newObject;
  const plural = host.registry.namespaceKind?.plural;
  if (plural === undefined) return;
  const id = { plural, namespace: '', name: namespace };
  const entry = view.get(keyOf(id)) ? undefined : await bucket.get(keyOf(id));
  const record =
    view.get(keyOf(id))?.record ?? (entry?.operation === 'put' && decodeRecord(entry.value, entry.key));
  if (!record) throw notFound(id);
  if (record.object.metadata.deletionTimestamp === undefined || (await exists(host, newObject))) return;
  const why = `unable to create new content in namespace ${namespace} because it is being terminated`;
  throw forbidden(newObject, why);
}
