// Converts gRPC failures of a CRI runtime to TroupeErrors with the code `RUNTIME`. Runtimes report most causes only as
// text, and only this file parses that text. Anything that looks like a credential is redacted.

import type { RuntimeErrorDetails, RuntimeErrorKind } from '../../../actors/node/ports/runtime.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/** The error type of grpc-js. */
export interface GrpcFailure {
  readonly code?: number;
  readonly details?: string;
  readonly message?: string;
}

export const GRPC = {
  cancelled: 1,
  unknown: 2,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  failedPrecondition: 9,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
} as const;

const RESERVED = /is reserved for "?([0-9a-zA-Z]+)"?/;
const BAD_IMAGE_NAME = /failed to parse image reference|invalid reference format|couldn't parse image/i;
const DISK_FULL = /no space left on device|disk quota exceeded/i;
const WRONG_STATE = /is in CONTAINER_\w+ state|sandbox container .* is not running/;
/** A runtime that reports this has answered, whatever code its registry client gave to the error. */
const PULL_FAILED = /failed to pull/;
/** grpc-js reports some lost connections as internal errors. */
const CONNECTION_LOST = /^(Received RST_STREAM|Write error)/;
/** containerd refuses every call with this until it has loaded its containers. */
const STARTING = 'server is not initialized yet';
const MAX_MESSAGE_LENGTH = 2_048;

/** Calls for which "not found" refers to an image. */
const IMAGE_CALLS = new Set(['PullImage', 'ImageStatus', 'RemoveImage']);

/** Builds the typed error for a failed call, with `secrets` redacted. */
export function runtimeError(
  call: string,
  failure: GrpcFailure,
  secrets: readonly string[] = [],
): TroupeError {
  const grpcCode = failure.code ?? GRPC.unknown;
  const text = failure.details || failure.message || 'unknown error';
  const kind = kindOf(call, grpcCode, text);
  const id = kind === 'alreadyExists' ? RESERVED.exec(text)?.[1] : undefined;
  const details: RuntimeErrorDetails = { grpcCode, kind, call, ...(id === undefined ? {} : { id }) };
  return new TroupeError('RUNTIME', sanitizeRuntimeMessage(text, secrets), { details: { ...details } });
}

function kindOf(call: string, code: number, text: string): RuntimeErrorKind {
  // containerd 1.7 and later cancel a pull that makes no progress.
  if (code === GRPC.cancelled) return PULL_FAILED.test(text) ? 'timeout' : 'unavailable';
  if (code === GRPC.unavailable) return PULL_FAILED.test(text) ? 'other' : 'unavailable';
  if (code === GRPC.internal && CONNECTION_LOST.test(text)) return 'unavailable';
  if (text === STARTING) return 'unavailable';
  if (DISK_FULL.test(text)) return 'diskFull';
  if (code === GRPC.deadlineExceeded) return 'timeout';
  if (RESERVED.test(text) || code === GRPC.alreadyExists) return 'alreadyExists';
  if (BAD_IMAGE_NAME.test(text)) return 'invalidImageName';
  if (code === GRPC.notFound) return isAboutImage(call, text) ? 'imageNotFound' : 'notFound';
  if (call === 'PullImage' && /repository does not exist|not found/i.test(text)) return 'imageNotFound';
  if (call === 'StartContainer' && !WRONG_STATE.test(text)) return 'startError';
  return 'other';
}

function isAboutImage(call: string, text: string): boolean {
  return IMAGE_CALLS.has(call) || (call === 'CreateContainer' && /image/i.test(text));
}

/** Removes known secrets, credentials, URL query strings and gRPC's prefixes from `text`. */
export function sanitizeRuntimeMessage(text: string, secrets: readonly string[] = []): string {
  let result = text.replaceAll(/rpc error: code = \w+ desc = /g, '');
  for (const secret of secrets) if (secret.length > 0) result = result.replaceAll(secret, '[hidden]');
  result = result
    .replaceAll(/\/\/[^/\s"@]+@/g, '//')
    .replaceAll(/(https?:\/\/[^\s"?]+)\?[^\s"]*/g, '$1')
    .replaceAll(/\b(Bearer|Basic) [\w+/=.~-]{8,}/g, '$1 [hidden]');
  return result.length > MAX_MESSAGE_LENGTH ? `${result.slice(0, MAX_MESSAGE_LENGTH)}…` : result;
}
