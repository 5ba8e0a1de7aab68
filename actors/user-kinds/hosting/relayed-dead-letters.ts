// The dead letters that a limited service may store, withdraw and read: those of its own kinds, in its own namespace.

import { type ActorId, idOfKey, keyOf } from '../../../messaging/identity.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import {
  COPY,
  type DeadLetter,
  type DeadLetterSpec,
  deadLetterKind,
  LIST_FOR_REVIEW,
} from '../../../schemas/dead-letter.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { labelErrors } from '../../../schemas/names.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import {
  allowsKind,
  allowsNamespace,
  checkKind,
  checkMayNameCaller,
  checkPublish,
  type ServiceGrant,
} from '../../access/service-grant.ts';
import { CREATE, DELETE, recordIn } from '../../runtime/index.ts';
import { FROM_POD } from './pod-streams.ts';

/** The address and the event to relay. Errors: `FORBIDDEN`. */
export function ownDeadLetter(
  grant: ServiceGrant,
  given: ActorId,
  event: { readonly type?: unknown; readonly body?: unknown },
): { id: ActorId; event: object } {
  const { spec, metadata: sent } = (event.body ?? {}) as Partial<DeadLetter>;
  if (event.type !== CREATE || typeof spec?.kind !== 'string' || labelErrors(given.namespace).length > 0)
    throw new TroupeError('FORBIDDEN', 'a service may only create dead letters');
  checkKind(grant, 'kinds', storagePlural(spec.kind));
  if (spec.caller !== undefined && spec.receiver)
    checkMayNameCaller(grant, storagePlural(spec.receiver.kind), spec.receiver.namespace ?? '');
  const id = { ...given, namespace: grant.namespace ?? given.namespace };
  const { apiVersion, kind } = deadLetterKind;
  const copy = sent?.annotations?.[COPY] === 'true' ? { [COPY]: 'true' } : undefined;
  const annotations = grant.serviceAccount ? { ...copy, [FROM_POD]: grant.serviceAccount } : copy;
  const metadata = { name: id.name, namespace: id.namespace, annotations };
  // A redelivery has the permissions of its user, who must see that the service lacked them.
  const body = {
    apiVersion,
    kind,
    metadata,
    spec: {
      ...spec,
      ...(!maySend(grant, spec) && { code: 'FORBIDDEN' }),
      ...(!mayReport(grant, spec) && { onRefused: undefined }),
    },
  };
  return { id, event: { type: CREATE, body } };
}

/** Withdraws the dead letter of a call whose caller has got the error. Errors: `NOT_FOUND`, also for another kind's. */
export async function ownWithdrawal(
  grant: ServiceGrant,
  bucket: Bucket,
  given: ActorId,
  type?: string,
): Promise<{ id: ActorId; event: object }> {
  const id = { ...given, namespace: grant.namespace ?? given.namespace };
  const entry = await bucket.get(keyOf(id), { confirmed: true });
  const { spec } = ((entry && recordIn(entry)?.object) ?? {}) as Partial<DeadLetter>;
  if (!spec || spec.receiver?.kind !== spec.kind || !allowsKind(grant, 'kinds', storagePlural(spec.kind)))
    throw notFound(id);
  return { id, event: type === LIST_FOR_REVIEW.type ? LIST_FOR_REVIEW : { type: DELETE, body: {} } };
}

/** A reader of a stream asks whether a message is a dead letter already. Any other dead letter counts as absent. */
export async function ownStreamLetter(
  grant: ServiceGrant,
  bucket: Bucket,
  given: ActorId,
): Promise<Entry | undefined> {
  const id = { ...given, namespace: grant.namespace ?? given.namespace };
  const entry = await bucket.get(keyOf(id), { confirmed: true });
  const { spec } = ((entry && recordIn(entry)?.object) ?? {}) as Partial<DeadLetter>;
  const isOwn = spec?.streamMessage && grant.streams.includes(spec.streamMessage.stream);
  return isOwn && allowsKind(grant, 'kinds', storagePlural(spec.kind)) ? entry : undefined;
}

function mayReport(grant: ServiceGrant, { onRefused }: DeadLetterSpec): boolean {
  if (!onRefused) return true;
  const { plural, namespace } = idOfKey(String(onRefused.sender));
  return allowsKind(grant, 'sends', plural) && allowsNamespace(grant, namespace);
}

function maySend(
  grant: ServiceGrant,
  { receiver, event, packedEvent, publication }: DeadLetterSpec,
): boolean {
  try {
    if (publication !== undefined) checkPublish(grant, JSON.parse(publication).subject);
    if (!receiver || (event ?? packedEvent) === undefined) return true;
    return (
      allowsKind(grant, 'sends', storagePlural(receiver.kind)) &&
      allowsNamespace(grant, receiver.namespace ?? '')
    );
  } catch {
    return false;
  }
}
