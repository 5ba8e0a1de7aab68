// The error codes of the JetStream API, and their mapping to TroupeErrors.
import { hasCode, TroupeError } from '../../schemas/errors.ts';

/** The JetStream error codes that Troupe handles. */
export const JS_ERROR = {
  streamNotFound: 10059,
  streamNameInUse: 10058,
  snapshotFailed: 10064,
  restoreNameInUse: 10130,
  subjectsOverlap: 10065,
  messageNotFound: 10037,
  sequenceNotFound: 10043,
  purgeFailed: 10110,
  messageDeleteFailed: 10057,
  consumerNotFound: 10014,
  wrongLastSequence: 10071,
  wrongLastSequenceConstant: 10164,
  duplicateInProgress: 10158,
  batchesDisabled: 10174,
  batchIncomplete: 10176,
  batchTooLarge: 10199,
  messageTooLarge: 10054,
  storeFailed: 10077,
  accountResourcesExceeded: 10002,
  serverResourcesExceeded: 10023,
  memoryExceeded: 10028,
  storageExceeded: 10047,
  maxBytesRequired: 10113,
  maxStreamBytes: 10122,
  maxStreams: 10027,
  maxConsumers: 10026,
  invalidDeliverPolicy: 10094,
  noTier: 10120,
  maxAckPending: 10121,
  maxRequestBatch: 10125,
  inactiveThresholdExceeded: 10153,
  invalidStreamConfig: 10052,
  streamSealed: 10109,
  rollupFailed: 10111,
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

/** Like {@link isJetStreamError}, also for an error that one has caused. */
export function isRefusal(error: unknown, code: number): boolean {
  return isJetStreamError(error, code) || isJetStreamError((error as Error | undefined)?.cause, code);
}

/** True if a queue of the server was full, also for an error that this has caused. The request had no effect. */
export function isBusy(error: unknown): boolean {
  const refusal = error instanceof TroupeError ? error.cause : error;
  return refusal instanceof JetStreamError && refusal.apiError.code === 429;
}

/** True if the stream may exist. A server can check the account's limits before the name. */
export function mayExist(error: unknown): boolean {
  const { streamNameInUse, maxStreams, maxStreamBytes, storageExceeded, noTier } = JS_ERROR;
  return [streamNameInUse, maxStreams, maxStreamBytes, storageExceeded, noTier].some((code) =>
    isRefusal(error, code),
  );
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

/** The setting behind each error that only the operator of the NATS servers can resolve. */
const LIMITS: Readonly<Record<number, string>> = {
  [JS_ERROR.maxStreams]: 'Raise "max_streams" of the account, or delete a stream',
  [JS_ERROR.maxConsumers]:
    'Raise "max_consumers" of the account or stream: each host and service reads through its own',
  [JS_ERROR.maxStreamBytes]: 'Raise "disk_max_stream_bytes" or "memory_max_stream_bytes" of the account',
  [JS_ERROR.storageExceeded]: 'Raise "max_file_store" of the server, or "max_file" of the account',
  [JS_ERROR.maxBytesRequired]: 'Set "max_bytes" of the stream, because the account has "max_bytes_required"',
  [JS_ERROR.maxAckPending]: 'Raise "max_ack_pending" of the account or server to that of the consumer',
  [JS_ERROR.maxRequestBatch]: 'Raise "max_request_batch" of the server to "max_batch" of the consumer',
  [JS_ERROR.noTier]:
    'Give the account JetStream limits for this number of replicas, or set --replicas (replicas)',
  [JS_ERROR.streamSealed]: 'A stream that is "sealed" accepts no writes: restore a backup into a new one',
};

/** The error for a refusal that a setting of NATS causes, with the setting's name. Undefined for other errors. */
export function limitError(error: JetStreamError, what: string): TroupeError | undefined {
  const remedy = LIMITS[error.apiError.err_code ?? 0];
  if (!remedy) return undefined;
  return new TroupeError('FORBIDDEN', `${what}: ${error.message}. ${remedy}`, { cause: error });
}

/** True if the server's limit is below the stream's `duplicate_window`. A window of 0 stands for that limit. */
export function isWindowTooLong(error: unknown): boolean {
  return isRefusal(error, JS_ERROR.invalidStreamConfig) && /window.*server limit/.test(String(error));
}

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
      return new TroupeError('TOO_LARGE', `${what}: ${error.message}. Raise "max_msg_size" of the stream`, {
        cause: error,
      });
    default: {
      const code = apiError.code >= 500 || isBusy(error) ? 'UNAVAILABLE' : 'INTERNAL';
      return limitError(error, what) ?? new TroupeError(code, `${what}: ${error.message}`, { cause: error });
    }
  }
}

/**
 * Creates a stream that another client may create at the same time. The server checks the name and the subjects under
 * separate locks, so the loser can be told that its subjects overlap. A second request gets the true answer.
 */
export async function createDespiteRace<T>(create: () => Promise<T>): Promise<T> {
  try {
    return await create();
  } catch (error) {
    if (!isRefusal(error, JS_ERROR.subjectsOverlap)) throw error;
    return create();
  }
}
