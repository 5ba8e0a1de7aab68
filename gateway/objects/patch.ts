// patch. A merge patch is the cluster's own and goes to it as it is. Any other is worked out here on the object as it
// is now, and what comes of it is sent as a merge patch that counts only while the object is still that; otherwise it
// is worked out anew, as kube-apiserver does.
import type { Client } from '../../messaging/client/index.ts';
import type { ApiAnswer } from '../../messaging/client/request.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { difference } from '../../schemas/patch/difference.ts';
import { patched } from '../../schemas/patch/patched.ts';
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
  const subresource = target.part === 'status' ? 'status' : undefined;
  const options = { ...writeOptions(asked.query), subresource };
  const send = (body: unknown, resourceVersion?: string): Promise<ApiAnswer> =>
    door.ask('patch', target.id, { body, options: { ...options, resourceVersion } });
  if (type === MERGE) return written(asked, target, await send(patch, versionIn(patch)));
  if (type === APPLY) {
    const owned = { ...options, serverSide: true, force: booleanOf(asked.query, 'force') };
    return written(asked, target, await door.ask('apply', target.id, { body: patch, options: owned }));
  }
  for (let attempt = 1; ; attempt += 1) {
    const current = (await door.ask('get', target.id)).value as KubeObject;
    const wanted = patched(current, patch, type);
    const isBound = wanted.metadata.resourceVersion !== current.metadata.resourceVersion;
    try {
      return written(asked, target, await send(bodyOf(current, wanted), wanted.metadata.resourceVersion));
    } catch (error) {
      if (!hasCode(error, 'CONFLICT') || isBound || attempt >= patchAttempts) throw error;
    }
  }
}

function bodyOf(current: KubeObject, wanted: KubeObject): object {
  const { resourceVersion: _own, ...metadata } = wanted.metadata;
  const { resourceVersion: _former, ...before } = current.metadata;
  return difference({ ...current, metadata: before }, { ...wanted, metadata });
}

/** Who names a revision wants it to be the object's. */
function versionIn(patch: unknown): string | undefined {
  const version = (patch as Partial<KubeObject> | undefined)?.metadata?.resourceVersion;
  if (version === undefined || version === null || typeof version === 'string') return version || undefined;
  throw new TroupeError('BAD_REQUEST', 'metadata.resourceVersion: Invalid value: must be a string');
}
