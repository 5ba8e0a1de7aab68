// Handles PATCH requests. The media type of the body selects the patch type.
import type { Client } from '../../messaging/client/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { ValueAnswer } from '../answers.ts';
import { type Asked, mediaTypeOf } from '../request.ts';
import { booleanOf } from './read.ts';
import type { Target } from './target.ts';
import { writeOptions, written } from './write.ts';

const APPLY = 'application/apply-patch+yaml';

/** Errors: `CONFLICT` if the patch specifies another revision or UID; `UNSUPPORTED_MEDIA`. */
export async function patchObject({ door }: Client, asked: Asked, target: Target): Promise<ValueAnswer> {
  const type = mediaTypeOf(asked);
  const patch = await asked.body();
  const options = { ...writeOptions(asked), subresource: target.part || undefined };
  if (type === APPLY) {
    const fieldManager = asked.query.get('fieldManager') ?? '';
    const owned = { ...options, fieldManager, serverSide: true, force: booleanOf(asked.query, 'force') };
    return written(asked, target, await door.ask('apply', target.id, { body: patch, options: owned }));
  }
  const pinned = { ...options, resourceVersion: versionIn(patch) };
  return written(asked, target, await door.patch(target.id, { patch, type, options: pinned }));
}

/** Returns the patch's `resourceVersion`, which acts as a precondition. */
function versionIn(patch: unknown): string | undefined {
  const version = (patch as Partial<KubeObject> | undefined)?.metadata?.resourceVersion;
  if (version === undefined || version === null || typeof version === 'string') return version || undefined;
  throw new TroupeError('BAD_REQUEST', 'metadata.resourceVersion: Invalid value: must be a string');
}
