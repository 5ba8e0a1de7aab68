// The caller of an event: the end user, as the application has named it. It is never part of the event. A client sends
// it to the API in the header `Troupe-Caller`, and an actor's mailbox gets it as the option `caller`, which the API
// accepts from nobody. docs/reference/security.md says who may name one.
import { orElse } from '../schemas/errors.ts';
import { refuse } from '../schemas/options.ts';
import { HEADER } from './envelope.ts';
import type { Headers } from './ports.ts';
import { asciiJson } from './user-header.ts';

/** Records store callers, so their length is limited. */
export const MAX_CALLER_LENGTH = 256;
const EXPECTED = `string of 1 to ${MAX_CALLER_LENGTH} characters`;

export function isCaller(name: unknown): name is string {
  return typeof name === 'string' && name !== '' && name.length <= MAX_CALLER_LENGTH;
}

/** Errors: `BAD_REQUEST`. */
export function callerHeader(caller: unknown): string {
  return isCaller(caller) ? asciiJson(caller) : refuse('caller', `must be a ${EXPECTED}`);
}

/** Errors: `BAD_REQUEST`. */
export function callerIn(headers: Headers): string {
  const caller: unknown = orElse(undefined, () => JSON.parse(headers[HEADER.caller]!));
  return isCaller(caller) ? caller : refuse(`header ${HEADER.caller}`, `must be a JSON ${EXPECTED}`);
}
