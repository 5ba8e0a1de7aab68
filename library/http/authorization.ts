// Calls `authorize`, and interprets its result. Whatever does not clearly allow a request refuses it.

import { MAX_CALLER_LENGTH } from '../../messaging/caller.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Access, Settings } from './options.ts';
import { type AnyResponse, errorResponse } from './responses.ts';

/** The request is allowed unless this has a `refusal`. */
interface Authorization {
  readonly refusal?: AnyResponse;
  readonly caller?: string;
  /** True if the reader may get the snapshots after its `Last-Event-ID`. */
  readonly mayResume?: boolean;
}

/** Throws what `authorize` throws, and a `TypeError` for a caller whose name is not a string. */
export async function authorizationOf(
  { authorize }: Settings,
  request: Request,
  access: Access,
): Promise<Authorization> {
  const verdict = await authorize(request, access);
  if (verdict === true) return {};
  // Some servers replace the global class, so `instanceof` would miss a Response.
  if (typeof (verdict as Response | undefined)?.arrayBuffer === 'function')
    return { refusal: verdict as Response };
  // An object with further fields, such as `{ caller, isAllowed: false }`, may be meant as a refusal.
  const caller = Object.keys(verdict ?? {}).join() === 'caller' && (verdict as { caller: unknown }).caller;
  if (!caller)
    return { refusal: errorResponse(new TroupeError('FORBIDDEN', 'the request is not authorized')) };
  if (typeof caller !== 'string') throw new TypeError('authorize: the caller must be a string');
  return { caller };
}

/**
 * A reader that may not see past snapshots may still follow from the current one. A refusal would end every stream at
 * its first renewal, since `EventSource` always sends the header, and gives up after an error status.
 */
export async function authorizationOfWatch(
  settings: Settings,
  request: Request,
  access: Access,
): Promise<Authorization> {
  const lastEventId = request.headers.get('last-event-id');
  const resumed = lastEventId && (await authorizationOf(settings, request, { ...access, lastEventId }));
  if (resumed && !resumed.refusal) return { ...resumed, mayResume: true };
  return authorizationOf(settings, request, access);
}

/** The name that actors get. */
export function boundedCaller(name: string | undefined): string | undefined {
  return name && name.length > MAX_CALLER_LENGTH ? `sha256:${sha256(name)}` : name;
}
