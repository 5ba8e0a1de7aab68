// The error codes of the JetStream API, and their mapping to TroupeErrors.
import { hasCode, TroupeError } from '../../schemas/errors.ts';

/** The JetStream error codes that Troupe handles. */
export const JS_ERROR = {
  streamNotFound: 10059,
  streamNameInUse: 10058,
  restoreNameInUse: 10130,
  subjectsOverlap: 10065,
  messageNotFound: 10037,
  sequenceNotFound: 10043,
  messageDeleteFailed: 10057,
  consumerNotFound: 10014,
  wrongLastSequence: 10071,
  wrongLastSequenceConstant: 10164,
  messageTooLarge: 10054,
  storeFailed: 10077,
  accountResourcesExceeded: 10002,
  serverResourcesExceeded: 10023,
  memoryExceeded: 10028,
  maxBytesRequired: 10113,
  notEnabled: 10076,
  notEnabledForAccount: 10039,
  clusterIncomplete: 10004,
  /** Too few servers for the requested number of replicas. */
  clusterNoPeers: 10005,
  clusterNotAvailable: 10008,
  clusterNotLeader: 10009,
  replicasNotSupported: 10074,
} as const;

export interface ApiError {
  readonly code: number;
  readonly err_code?: number;
  readonly description?: string;
}

/** An error response from the JetStream API. */
export class JetStreamError extends Error {
  override readonly name = 'JetStreamError';
  readonly apiError: ApiError;

  constructor(apiError: ApiError) {
    super(apiError.description ?? `JetStream error ${apiError.err_code ?? apiError.code}`);
    this.apiError = apiError;
  }
}

export function isJetStreamError(error: unknown, code: number): boolean {
  return error instanceof JetStreamError && error.apiError.err_code === code;
}

/** True if the stream has no responders, or the responding server reports that it has no leader. */
export function isNoLeaderError(error: unknown): boolean {
  return (
    error === 'noResponders' ||
    hasCode(error, 'UNAVAILABLE') ||
    NO_LEADER_CODES.some((code) => isJetStreamError(error, code))
  );
}

const NO_LEADER_CODES = [JS_ERROR.clusterNotAvailable, JS_ERROR.clusterNotLeader, JS_ERROR.clusterIncomplete];

/** Converts a JetStream error to a TroupeError for the user. Returns other errors unchanged. */
export function fromJetStreamError(error: unknown, what: string): unknown {
  if (!(error instanceof JetStreamError)) return error;
  const { apiError } = error;
  switch (apiError.err_code) {
    case JS_ERROR.notEnabled:
    case JS_ERROR.notEnabledForAccount:
      return new TroupeError('SETUP', `JetStream is not enabled on this NATS: ${error.message}`, {
        cause: error,
      });
    case JS_ERROR.messageTooLarge:
      return new TroupeError('TOO_LARGE', `${what}: ${error.message}`, { cause: error });
    default: {
      const code = apiError.code >= 500 ? 'UNAVAILABLE' : 'INTERNAL';
      return new TroupeError(code, `${what}: ${error.message}`, { cause: error });
    }
  }
}
