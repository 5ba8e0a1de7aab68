// PATCH, by the media type of its body.
import type { Client } from '../../messaging/client/index.ts';
import type { ApiAnswer } from '../../messaging/client/request.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { kindOf } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { ValueAnswer } from '../answers.ts';
import type { GatewayLimits } from '../limits.ts';
import { type Asked, mediaTypeOf } from '../request.ts';
import { booleanOf } from './read.ts';
import type { Target } from './target.ts';
import { writeOptions, written } from './write.ts';

const MERGE = 'application/merge-patch+json';
const APPLY = 'application/apply-patch+yaml';

/** Errors: `CONFLICT` when the object changes all the time, or is not the one that the patch names. */
export async function patchObject(
  client: Client,
  asked: Asked,
  target: Target,
  { patchAttempts }: GatewayLimits,
): Promise<ValueAnswer> {
  const { door } = client;
  const type = mediaTypeOf(asked);
  const patch = await asked.body();
  const subresource = target.part || undefined;
  const options = { ...writeOptions(asked), subresource };
  const send = (body: unknown, resourceVersion?: string): Promise<ApiAnswer> =>
    door.ask('patch', target.id, { body, options: { ...options, resourceVersion } });
  if (type === MERGE) return written(asked, target, await send(patch, versionIn(patch)));
  if (target.kind.resource && !kindOf(target.kind) && type.includes('strategic')) {
    throw new TroupeError('UNSUPPORTED_MEDIA', 'custom resources do not support strategic merge patches');
  }
  if (type === APPLY) {
    const fieldManager = asked.query.get('fieldManager') ?? '';
    const owned = { ...options, fieldManager, serverSide: true, force: booleanOf(asked.query, 'force') };
    return written(asked, target, await door.ask('apply', target.id, { body: patch, options: owned }));
  }
  return written(
    asked,
    target,
    await door.patch(target.id, { patch, type, options, attempts: patchAttempts }),
  );
}

/** Who names a revision wants it to be the object's. */
function versionIn(patch: unknown): string | undefined {
  const version = (patch as Partial<KubeObject> | undefined)?.metadata?.resourceVersion;
  if (version === undefined || version === null || typeof version === 'string') return version || undefined;
  throw new TroupeError('BAD_REQUEST', 'metadata.resourceVersion: Invalid value: must be a string');
}
