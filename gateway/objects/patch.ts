// Handles PATCH requests. The media type of the body selects the patch type.

import type { Client } from '../../client/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { UNKNOWN_FIELD } from '../../schemas/findings.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { booleanParam } from '../query.ts';
import { type GatewayRequest, mediaTypeOf } from '../request.ts';
import type { JsonResponse } from '../responses.ts';
import { requestedForm } from './representation.ts';
import type { Target } from './target.ts';
import { writeOptions, writeResultResponse } from './write.ts';

export const APPLY = 'application/apply-patch+yaml';

/** Errors: `CONFLICT` if the patch specifies another revision or UID; `UNSUPPORTED_MEDIA`. */
export async function patchObject(
  { raw }: Client,
  request: GatewayRequest,
  target: Target,
): Promise<JsonResponse> {
  const type = mediaTypeOf(request);
  const { body: patch, json } = await request.forwardedBody(() => true);
  const options = { ...writeOptions(request), subresource: target.subresource || undefined };
  const acceptsBatch = !requestedForm(request);
  if (type === APPLY) {
    const fieldManager = request.query.get('fieldManager') ?? '';
    const owned = { ...options, fieldManager, serverSide: true, force: booleanParam(request.query, 'force') };
    return writeResultResponse(
      request,
      target,
      await raw
        .ask('apply', target.id, { body: patch, json, options: owned, acceptsBatch })
        .catch(throwApplyError),
    );
  }
  const pinned = { ...options, resourceVersion: versionIn(patch) };
  return writeResultResponse(
    request,
    target,
    await raw.patch(target.id, { patch, json, type, options: pinned, acceptsBatch }),
  );
}

/** In a server-side apply, Kubernetes has another wording for unknown fields, which clients match. */
function throwApplyError(error: unknown): never {
  const causes = error instanceof TroupeError ? (error.details.causes ?? []) : [];
  if (causes[0]?.reason !== 'FieldUnknown') throw error;
  const fields = causes.map(
    ({ field, message }) => `.${field}: field not declared in schema${message.slice(UNKNOWN_FIELD.length)}`,
  );
  const { code, details } = error as TroupeError;
  throw new TroupeError(code, `failed to create typed patch object: ${fields.join(', ')}`, { details });
}

/** Returns the patch's `resourceVersion`, which acts as a precondition. */
function versionIn(patch: unknown): string | undefined {
  const version = (patch as Partial<KubeObject> | undefined)?.metadata?.resourceVersion;
  if (version === undefined || version === null || typeof version === 'string') return version || undefined;
  throw new TroupeError('BAD_REQUEST', 'metadata.resourceVersion: Invalid value: must be a string');
}
