// The delete and deletecollection verbs. Their options are in the body or, for older clients, in the query.
import type { Client } from '../../messaging/client/index.ts';
import type { ActorId } from '../../messaging/identity.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { ValueAnswer } from '../answers.ts';
import type { GatewayLimits } from '../limits.ts';
import type { Asked } from '../request.ts';
import { formOf } from './form.ts';
import { booleanOf, listOptionsOf, wholeOf } from './read.ts';
import type { Target } from './target.ts';
import { isTrial } from './write.ts';

interface Order {
  readonly body: object & { readonly preconditions?: object };
  readonly options: { readonly dryRun?: true };
}

export async function deleteObject(client: Client, asked: Asked, target: Target): Promise<ValueAnswer> {
  const { kind, id } = target;
  const order = await orderOf(asked);
  const object = await deleted(client, id, order);
  // A client that receives an object instead of a Status waits until that object is removed.
  if (object.metadata.deletionTimestamp && order.options.dryRun === undefined && isStaying(object)) {
    return { value: formOf(asked, kind).one(object) };
  }
  const [group = ''] = kind.apiVersion.includes('/') ? kind.apiVersion.split('/') : [];
  const details = { name: id.name, group, kind: id.plural, uid: object.metadata.uid };
  return { value: { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Success', details } };
}

/** Deletes the objects that match the selectors, and responds with their list. */
export async function deleteCollection(
  client: Client,
  asked: Asked,
  { kind, id }: Target,
  { deletionsAtOnce }: GatewayLimits,
): Promise<ValueAnswer> {
  const order = await orderOf(asked);
  const { metadata, items } = (await client.door.list(id, listOptionsOf(asked.query), asked.signal)).list;
  const left = [...items];
  const worker = async () => {
    for (let object = left.shift(); object && !asked.signal.aborted; object = left.shift()) {
      const { name, namespace = '', uid } = object.metadata;
      const one = { ...order, body: { ...order.body, preconditions: { uid, ...order.body.preconditions } } };
      await deleted(client, { ...id, name, namespace }, one).catch((error: unknown) => {
        // The object was already deleted, or replaced by another with the same name.
        if (!hasCode(error, 'NOT_FOUND', 'CONFLICT')) throw error;
      });
    }
  };
  await Promise.all(Array.from({ length: deletionsAtOnce }, worker));
  return { value: formOf(asked, kind).list({ metadata, items }) };
}

/** Returns the deleted object, or a Status if the reply that contained the object was lost. */
async function deleted({ door }: Client, id: ActorId, { body, options }: Order): Promise<KubeObject> {
  return (await door.ask('delete', id, { body, options })).value as KubeObject;
}

/** An object with no grace period and no finalizers is removed immediately. */
function isStaying({ metadata }: KubeObject): boolean {
  return (metadata.deletionGracePeriodSeconds ?? 0) > 0 || (metadata.finalizers ?? []).length > 0;
}

async function orderOf(asked: Asked): Promise<Order> {
  const { query } = asked;
  const given = ((await asked.body()) ?? {}) as { dryRun?: unknown };
  if (typeof given !== 'object' || Array.isArray(given)) {
    throw new TroupeError('BAD_REQUEST', 'the body of the request must be DeleteOptions');
  }
  const { dryRun, ...rest } = given;
  const propagation = query.get('propagationPolicy');
  const body = {
    gracePeriodSeconds: wholeOf(query, 'gracePeriodSeconds'),
    ...(propagation && { propagationPolicy: propagation }),
    orphanDependents: booleanOf(query, 'orphanDependents'),
    ...rest,
  };
  const isDry = isTrial([...query.getAll('dryRun'), dryRun ?? []].flat());
  return { body, options: isDry ? { dryRun: true } : {} };
}
