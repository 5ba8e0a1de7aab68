// COMPAT(0.2.0): hosts of older releases accept only merge patches.
// Applies a JSON patch or a strategic merge patch in the client, and sends the difference as a merge patch.

import type { ActorId } from '../messaging/identity.ts';
import { hasCode } from '../schemas/errors.ts';
import type { KubeObject } from '../schemas/object.ts';
import { applyPatch } from '../schemas/patch/apply-patch.ts';
import { difference } from '../schemas/patch/difference.ts';
import { type ApiResponse, callApi, clientBackoffMs, type Requester } from './request.ts';

const ATTEMPTS = 20;

/** The first message is from the host that serves the API, and the second from the owner of the object. */
export function isPatchTypeUnknown(error: unknown): boolean {
  return (
    hasCode(error, 'BAD_REQUEST') &&
    /unknown option "patchType"|^a patch must be an object/.test(error.message)
  );
}

/** Starts again if the object has changed meanwhile. Errors: `CONFLICT` if it keeps changing. */
export async function patchInClient(
  requester: Requester,
  id: ActorId,
  {
    patch,
    type,
    options = {},
  }: { readonly patch: unknown; readonly type: string; readonly options?: object },
): Promise<ApiResponse> {
  const { requestId, resourceVersion: required } = options as {
    requestId?: string;
    resourceVersion?: string;
  };
  // Not retry(): whether a conflict is retried depends on the version that this attempt has read.
  for (let attempt = 1; ; attempt += 1) {
    const current = (await callApi(requester, { verb: 'get', id })).value as KubeObject;
    const patched = applyPatch(current, patch, type);
    const read = current.metadata.resourceVersion;
    const resourceVersion = required || patched.metadata.resourceVersion || read;
    const body = difference(current, {
      ...patched,
      metadata: { ...patched.metadata, resourceVersion: read },
    });
    // A refusal is remembered under its request ID, so each attempt needs its own.
    const own = requestId && { requestId: `${attempt}/${requestId}`.slice(0, 200) };
    try {
      return await callApi(requester, {
        verb: 'patch',
        id,
        body,
        options: { ...options, ...own, resourceVersion },
      });
    } catch (error) {
      if (!hasCode(error, 'CONFLICT') || resourceVersion !== read || required || attempt >= ATTEMPTS)
        throw error;
    }
    await requester.clock.sleep(clientBackoffMs(0, requester.random), requester.signal);
  }
}
