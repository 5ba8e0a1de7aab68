// Handles requests for subresources, such as an object's status and scale and a pod's eviction.

import { again } from '../../messaging/client/again.ts';
import type { Client } from '../../messaging/client/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { hasStatusSubresource } from '../../schemas/kind.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { PATCH_MEDIA_TYPES, patched } from '../../schemas/patch/patched.ts';
import type { ValueAnswer } from '../answers.ts';
import { type Asked, mediaTypeOf } from '../request.ts';
import { patchObject } from './patch.ts';
import { answerPodPart, POD_PARTS } from './pod-parts.ts';
import { getObject } from './read.ts';
import { type Target, unserved } from './target.ts';
import { isTrial, writeOptions, written } from './write.ts';

export function answerPart(client: Client, asked: Asked, target: Target): Promise<ValueAnswer> {
  const { method } = asked;
  const { part, id } = target;
  if (id.plural === 'pods' && POD_PARTS.includes(part)) return answerPodPart(client, asked, target);
  // A status request returns the whole object, so without this check a rule for `*/status` would expose Secrets.
  if (part === 'status' && !hasStatusSubresource(target.kind)) throw unserved();
  if (part === 'status' && method === 'GET') return getObject(client, asked, target);
  if (part === 'status' && method === 'PATCH') return patchObject(client, asked, target);
  if (part === 'status' && method === 'PUT') return replaceStatus(client, asked, target);
  if (part === 'scale' && ['GET', 'PUT', 'PATCH'].includes(method)) return scale(client, asked, target);
  const resource = `${id.plural}/${part}`;
  if (resource === 'pods/eviction' && method === 'POST') return evict(client, asked, target);
  if (resource === 'serviceaccounts/token' && method === 'POST') return token(client, asked, target);
  if (['status', 'scale'].includes(part) || ['pods/eviction', 'serviceaccounts/token'].includes(resource)) {
    throw new TroupeError('UNSUPPORTED', `${method} is not supported on ${resource}`);
  }
  throw unserved();
}

async function replaceStatus({ door }: Client, asked: Asked, target: Target): Promise<ValueAnswer> {
  const { status = {}, metadata } = ((await asked.body()) ?? {}) as Partial<KubeObject>;
  const options = {
    ...writeOptions(asked),
    subresource: 'status',
    resourceVersion: metadata?.resourceVersion,
  };
  const patch = [{ op: 'add', path: '/status', value: status }];
  return written(
    asked,
    target,
    await door.patch(target.id, { patch, type: PATCH_MEDIA_TYPES.json, options }),
  );
}

/** The scale subresource. kubectl patches it, and controllers replace it. */
async function scale({ door }: Client, asked: Asked, { id }: Target): Promise<ValueAnswer> {
  const read = async () => (await door.ask('scale', id, { body: {} })).value as KubeObject;
  if (asked.method === 'GET') return { value: await read() };
  const given = await asked.body();
  const write = async (body: unknown) => {
    return { value: (await door.ask('scale', id, { body, options: writeOptions(asked) })).value };
  };
  if (asked.method === 'PUT') return write(given);
  const type = mediaTypeOf(asked);
  const patch = async () => {
    const current = await read();
    const { metadata, ...rest } = patched(current, given, type);
    // The result of a JSON patch can depend on the Scale that was read. Other patches only set the replicas.
    const isPinned =
      type === PATCH_MEDIA_TYPES.json || metadata.resourceVersion !== current.metadata.resourceVersion;
    return write({ ...rest, metadata: { ...metadata, ...(!isPinned && { resourceVersion: undefined }) } });
  };
  return type === PATCH_MEDIA_TYPES.json ? again(patch) : patch();
}

async function token({ door }: Client, asked: Asked, { id }: Target): Promise<ValueAnswer> {
  const { value } = await door.ask('token', id, {
    body: await asked.body(),
    options: writeOptions(asked),
  });
  return { status: 201, value };
}

async function evict({ door }: Client, asked: Asked, { id }: Target): Promise<ValueAnswer> {
  const given = ((await asked.body()) ?? {}) as { deleteOptions?: { dryRun?: string[] } };
  const words = [...asked.query.getAll('dryRun'), given.deleteOptions?.dryRun ?? []].flat();
  const deleteOptions = { ...given.deleteOptions, ...(isTrial(words) && { dryRun: ['All'] }) };
  const { value, warnings } = await door.ask('evict', id, { body: { ...given, deleteOptions } });
  return { status: 201, value, warnings };
}
