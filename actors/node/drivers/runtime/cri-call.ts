// What the calls of CRI have in common: how one is made, how long it may take, and what is no error.

import { runtimeErrorKind } from '../../ports/runtime.ts';
import type { Wire } from './cri-shapes.ts';

/** Bounds on the calls. A stop's grace and an exec's time come on top. */
export const DEADLINE_MS = {
  /** Calls that only read. */
  read: 30_000,
  /** Calls that make, start, stop or remove; many at once on a loaded machine take seconds each. */
  work: 120_000,
  /** A sandbox waits for its network too. */
  sandbox: 240_000,
  /** Large images over slow lines. */
  pull: 3_600_000,
} as const;

export type Call = (name: string, request: Wire, bound?: CallBound) => Promise<Wire>;

export interface CallBound {
  readonly deadlineMs?: number;
  /** Texts that must not appear in an error. */
  readonly secrets?: readonly string[];
}

/** Removing and stopping what is not there has succeeded. */
export async function ifThere(done: Promise<unknown>): Promise<void> {
  try {
    await done;
  } catch (error) {
    const kind = runtimeErrorKind(error);
    if (kind !== 'notFound' && kind !== 'imageNotFound') throw error;
  }
}
