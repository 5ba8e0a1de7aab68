// The table of all error codes. Every operating error of Troupe has one of these codes, which determines the Kubernetes
// reason, the HTTP status and whether a retry can help. The documentation is generated from this table, and a spec
// checks every entry. Programmer errors are not listed: they crash the activation, and supervision handles them.

/** The meaning of each code. `retry`: the same request may succeed later. `about`: its description in the docs. */
export const ERRORS = {
  BAD_REQUEST: { reason: 'BadRequest', http: 400, retry: false, about: 'the request is malformed' },
  UNAUTHORIZED: { reason: 'Unauthorized', http: 401, retry: false, about: 'the client is not authenticated' },
  FORBIDDEN: { reason: 'Forbidden', http: 403, retry: false, about: 'the client is not authorized' },
  NOT_FOUND: { reason: 'NotFound', http: 404, retry: false, about: 'the object does not exist' },
  ALREADY_EXISTS: {
    reason: 'AlreadyExists',
    http: 409,
    retry: false,
    about: 'an object of this name exists',
  },
  CONFLICT: { reason: 'Conflict', http: 409, retry: true, about: 'the object changed since it was read' },
  GONE: { reason: 'Expired', http: 410, retry: false, about: 'the requested revision is no longer retained' },
  TOO_LARGE: {
    reason: 'RequestEntityTooLarge',
    http: 413,
    retry: false,
    about: 'the object exceeds the size limit',
  },
  INVALID: { reason: 'Invalid', http: 422, retry: false, about: 'a field has a value that is not allowed' },
  TOO_MANY_REQUESTS: {
    reason: 'TooManyRequests',
    http: 429,
    retry: true,
    about: 'a queue is full; retry later',
  },
  INTERNAL: { reason: 'InternalError', http: 500, retry: false, about: 'an internal error in Troupe' },
  UNAVAILABLE: {
    reason: 'ServiceUnavailable',
    http: 503,
    retry: true,
    about: 'no responders; the request was not applied',
  },
  TIMEOUT: {
    reason: 'Timeout',
    http: 504,
    retry: true,
    about: 'no response in time; the request may have been applied',
  },
  STALE_REVISION: {
    reason: 'Conflict',
    http: 409,
    retry: true,
    about: 'compare-and-set failed because of a concurrent write',
  },
  UNSURE: {
    reason: 'Timeout',
    http: 504,
    retry: true,
    about: 'the reply to a write was lost; read to find the outcome',
  },
  STALE_FENCE: { reason: 'Conflict', http: 409, retry: false, about: 'the sender is no longer the owner' },
  NAME_TAKEN: {
    reason: 'Conflict',
    http: 409,
    retry: true,
    about: 'another machine is registered as this node; the agent terminates its pods and retries',
  },
  STEP_FAILED: {
    reason: 'Invalid',
    http: 422,
    retry: false,
    about: "the code of a user's actor threw an exception; the request was not applied",
  },
  QUARANTINED: {
    reason: 'InternalError',
    http: 500,
    retry: false,
    about: 'the actor was quarantined after repeated failures',
  },
  NO_HOST: {
    reason: 'ServiceUnavailable',
    http: 503,
    retry: true,
    about: 'no running service hosts this kind; its objects can be read but not changed',
  },
  UNREACHABLE: {
    reason: 'Conflict',
    http: 409,
    retry: false,
    about: 'the event was applied, but the actor can no longer reach the state in `until`',
  },
  UNSERVED: {
    reason: 'Conflict',
    http: 409,
    retry: true,
    about: 'the node does not serve this provisioner now; nothing was done',
  },
  REFUSED: { reason: 'Conflict', http: 409, retry: true, about: 'the node rejected the pod' },
  RUNTIME: {
    reason: 'InternalError',
    http: 500,
    retry: true,
    about: 'the container runtime returned an error',
  },
  STREAM_BROKEN: {
    reason: 'InternalError',
    http: 500,
    retry: false,
    about: 'a stream lost a message, its connection or its peer; data received earlier is intact',
  },
  UNSUPPORTED: {
    reason: 'MethodNotAllowed',
    http: 405,
    retry: false,
    about: 'this verb or kind is not supported',
  },
  UNSUPPORTED_MEDIA: {
    reason: 'UnsupportedMediaType',
    http: 415,
    retry: false,
    about: 'the media type of the request body is not supported',
  },
  SETUP: {
    reason: 'InternalError',
    http: 500,
    retry: false,
    about: 'a prerequisite is missing on this machine',
  },
} as const;

export type ErrorCode = keyof typeof ERRORS;

/** One reason why a field is invalid, as in Kubernetes' `details.causes`. */
export interface Cause {
  readonly reason: string;
  readonly message: string;
  readonly field: string;
}

export interface ErrorDetails {
  readonly kind?: string;
  readonly name?: string;
  readonly causes?: readonly Cause[];
  readonly retryAfterSeconds?: number;
  readonly [key: string]: unknown;
}

/** The wire format of every error: Kubernetes' `v1 Status`. */
export interface Status {
  readonly apiVersion: 'v1';
  readonly kind: 'Status';
  readonly metadata: Record<string, never>;
  readonly status: 'Success' | 'Failure';
  readonly message?: string;
  readonly reason?: string;
  readonly details?: ErrorDetails;
  readonly code?: number;
}

/**
 * An operating error, with a code from {@link ERRORS} and a message for the user.
 *
 * @example
 * try {
 *   await app.actor(Booking, 'b1').ask({ type: 'pay' });
 * } catch (error) {
 *   if (!(error instanceof TroupeError) || error.code !== 'CONFLICT') throw error;
 * }
 */
export class TroupeError extends Error {
  override readonly name: string = 'TroupeError';
  readonly code: ErrorCode;
  readonly details: ErrorDetails;

  constructor(code: ErrorCode, message: string, options: { details?: ErrorDetails; cause?: unknown } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.details = options.details ?? {};
  }

  get retry(): boolean {
    return ERRORS[this.code].retry;
  }

  toStatus(): Status {
    const { reason, http } = ERRORS[this.code];
    const details = { ...this.details, troupeCode: this.code };
    return {
      apiVersion: 'v1',
      kind: 'Status',
      metadata: {},
      status: 'Failure',
      message: this.message,
      reason,
      details,
      code: http,
    };
  }
}

/** Rebuilds the typed error from its wire format. An unknown reason becomes `INTERNAL`. */
export function fromStatus(status: Status): TroupeError {
  const given = status.details?.troupeCode;
  const code = isErrorCode(given) ? given : codeOfReason(status.reason);
  return new TroupeError(code, status.message ?? 'unknown error', { details: status.details });
}

export function isStatus(value: unknown): value is Status {
  return typeof value === 'object' && value !== null && (value as Status).kind === 'Status';
}

export function isErrorCode(value: unknown): value is ErrorCode {
  return typeof value === 'string' && Object.hasOwn(ERRORS, value);
}

/** True when `error` is an operating error with one of these codes. */
export function hasCode(error: unknown, ...codes: ErrorCode[]): error is TroupeError {
  return error instanceof TroupeError && codes.includes(error.code);
}

function codeOfReason(reason: string | undefined): ErrorCode {
  const found = Object.entries(ERRORS).find(([, row]) => row.reason === reason);
  return found ? (found[0] as ErrorCode) : 'INTERNAL';
}

/** The result of `read`, or `fallback` if it throws. */
export function orElse<T>(fallback: T, read: () => T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}

/** `TOO_MANY_REQUESTS` for a table or a queue that is full now, and is likely to have room in a second. */
export function busyError(text: string, details?: TroupeError['details']): TroupeError {
  return new TroupeError('TOO_MANY_REQUESTS', text, { details: { retryAfterSeconds: 1, ...details } });
}
