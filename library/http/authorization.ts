// Calls `authorize`, and interprets its result. Whatever does not clearly allow a request refuses it.

import { MAX_CALLER_LENGTH } from '../../messaging/caller.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import type { Access, Settings } from './options.ts';
import { type AnyResponse, forbiddenResponse } from './responses.ts';

/** The request is allowed unless this has a `refusal`. */
interface Authorization {
  readonly refusal?: AnyResponse;
  readonly caller?: string;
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
  if (!caller) return { refusal: forbiddenResponse('the request is not authorized') };
  if (typeof caller !== 'string') throw new TypeError('authorize: the caller must be a string');
  return { caller };
}

/** The name that actors get. */
export function boundedCaller(name: string | undefined): string | undefined {
  return name && name.length > MAX_CALLER_LENGTH ? `sha256:${sha256(name)}` : name;
}
