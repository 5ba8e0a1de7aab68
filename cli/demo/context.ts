// What the demo's steps work with. They are the same on real containers and in the simulation, which each provide a
// `DemoCluster`.
import { tmpdir } from 'node:os';
import type { Client } from '../../client/index.ts';
import type { Clock, World } from '../../messaging/ports.ts';
import { retry } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { Progress } from '../up/progress.ts';

export const STEP_TIMEOUT_MS = 180_000;
const POLL_MS = 100;
/** A Unix socket path is limited to 107 bytes, so a longer temporary directory cannot be used. */
const MAX_TMP_LENGTH = 50;

export interface DemoOptions {
  readonly keep: boolean;
  /** The command with which the user invoked Troupe, for the hints on next steps. */
  readonly command: string;
  readonly clock: Clock;
  readonly progress: Progress;
  readonly print: (line: string) => void;
  readonly signal: AbortSignal;
}

export interface DemoCluster {
  readonly isSimulated: boolean;
  readonly client: Client;
  /** A connection for observing the bus and the store, with the cluster's clock. */
  readonly world: World;
  /** Sends an HTTP request from a pod, and resolves to the body. Rejects unless the status is 200. */
  request(from: Pod, url: string): Promise<string>;
  writeFile(pod: Pod, path: string, text: string): Promise<void>;
  /** Kills the host without a handover. Resolves to a description, once another host has been started. */
  killHost(): Promise<string>;
  /** Powers a node off, and lets `forMs` pass. It boots again on disposal. Absent if there is only one node. */
  loseNode?(name: string, forMs: number): Promise<AsyncDisposable>;
}

export type Demo = DemoOptions & DemoCluster;

export function temporaryDirectory(): string {
  const given = tmpdir();
  return given.length <= MAX_TMP_LENGTH ? given : '/tmp';
}

/** Fails the demo unless `condition` holds. */
export function check(condition: unknown, problem: string): asserts condition {
  if (!condition) throw new TroupeError('INTERNAL', problem);
}

/** Repeats `attempt` until it succeeds. Errors: `TIMEOUT`, with the error of the last attempt. */
export async function waitFor<T>(
  { clock, progress, signal }: DemoOptions,
  expected: string,
  attempt: () => Promise<T> | T,
): Promise<T> {
  const step = progress.step(`waiting for ${expected}`);
  try {
    signal.throwIfAborted();
    return await retry({ clock, delayMs: POLL_MS, withinMs: STEP_TIMEOUT_MS }, signal, attempt);
  } catch (cause) {
    const problem = `timed out waiting for ${expected}: ${(cause as Error).message}`;
    throw new TroupeError('TIMEOUT', signal.aborted ? 'interrupted' : problem, { cause });
  } finally {
    step.done();
  }
}
