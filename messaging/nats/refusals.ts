// What JetStream refuses, by its codes, and what that means here.
import { hasCode, TroupeError } from '../../schemas/errors.ts';

/** Error codes of JetStream that mean something to us. */
export const REFUSAL = {
  streamNotFound: 10059,
  streamNameInUse: 10058,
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
  /** Too few servers for the copies that are asked for. */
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

/** An answer of JetStream that is a refusal. */
export class Refused extends Error {
  override readonly name = 'Refused';
  readonly refusal: ApiError;

  constructor(refusal: ApiError) {
    super(refusal.description ?? `JetStream error ${refusal.err_code ?? refusal.code}`);
    this.refusal = refusal;
  }
}

export function isRefused(error: unknown, code: number): boolean {
  return error instanceof Refused && error.refusal.err_code === code;
}

/** Nobody answers for the stream, or who does says that none leads it. */
export function isUnled(error: unknown): boolean {
  return error === 'nobody' || hasCode(error, 'UNAVAILABLE') || UNLED.some((code) => isRefused(error, code));
}

const UNLED = [REFUSAL.clusterNotAvailable, REFUSAL.clusterNotLeader, REFUSAL.clusterIncomplete];

/** A refusal as the user should read it. */
export function refusalToError(error: unknown, what: string): unknown {
  if (!(error instanceof Refused)) return error;
  const { refusal } = error;
  switch (refusal.err_code) {
    case REFUSAL.notEnabled:
    case REFUSAL.notEnabledForAccount:
      return new TroupeError('SETUP', `JetStream is not enabled on this NATS: ${error.message}`, {
        cause: error,
      });
    case REFUSAL.messageTooLarge:
      return new TroupeError('TOO_LARGE', `${what}: ${error.message}`, { cause: error });
    default: {
      const code = refusal.code >= 500 ? 'UNAVAILABLE' : 'INTERNAL';
      return new TroupeError(code, `${what}: ${error.message}`, { cause: error });
    }
  }
}
