// Shared parts of CRI calls: the call signature, the deadlines, and the errors that count as success.

import { runtimeErrorKind } from '../../../actors/node/ports/runtime.ts';
import type { Wire } from './cri-shapes.ts';

/** Deadlines of CRI calls. A stop's grace period and an exec's timeout are added to them. */
export const DEADLINE_MS = {
  /** Read-only calls. */
  read: 30_000,
  /** Calls that create, start, stop or remove. Each can take seconds when many run on a loaded computer. */
  work: 120_000,
  /** Creating a sandbox includes its network setup. */
  sandbox: 240_000,
  /** Allows for large images on slow links. */
  pull: 3_600_000,
} as const;

export type Call = (name: string, request: Wire, options?: CriCallOptions) => Promise<Wire>;

export interface CriCallOptions {
  readonly deadlineMs?: number;
  /** Strings to redact from errors. */
  readonly secrets?: readonly string[];
  /** Cancels the call. */
  readonly signal?: AbortSignal;
}

/** Treats a not-found error as success, which makes stop and remove calls idempotent. */
export async function ignoreRuntimeNotFound(done: Promise<unknown>): Promise<void> {
  try {
    await done;
  } catch (error) {
    const kind = runtimeErrorKind(error);
    if (kind !== 'notFound' && kind !== 'imageNotFound') throw error;
  }
}
