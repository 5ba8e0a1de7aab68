// The messages between a host and its worker thread.
import type { MessagePort } from 'node:worker_threads';
import type { TroupeError } from '../../schemas/errors.ts';

export interface WorkerSetup {
  /** Carries the answers to lookups. */
  readonly answers: MessagePort;
  /** Set to 1 when an answer has been sent. */
  readonly hasAnswer: Int32Array;
}

export interface WorkerRequest {
  readonly task: string;
  /** The worker keeps one source in each slot. */
  readonly slot: number;
  /** Absent if the slot has it already. */
  readonly source?: object;
  readonly input: unknown;
}

export type WorkerReply =
  | { readonly result: unknown }
  | { readonly error: Pick<TroupeError, 'code' | 'message' | 'details'> }
  | { readonly question: unknown };
