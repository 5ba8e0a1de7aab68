// One side of the comparison, and the helpers that both sides and the load share.
import { setTimeout as sleep } from 'node:timers/promises';
import { retry } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import type { Api, Endpoint } from './api.ts';

export const NODES = 100;
export const TIMEOUT_MS = 300_000;

export interface Side extends AsyncDisposable {
  readonly api: Api;
  readonly endpoint: Endpoint;
  /** Versions and durability. */
  readonly description: string;
  /** The processes of the control plane, without nodes. */
  readonly pids: readonly number[];
  /** The process that runs all nodes. */
  readonly nodesPid: number;
  /** Ends the control plane with SIGKILL, and resolves when its processes are gone. */
  kill(): Promise<void>;
  /** Starts it again on its data, with new `pids`. */
  start(): Promise<void>;
}

/** Repeats `attempt` until it does not throw. */
export function untilAccepted<T>(attempt: () => Promise<T>): Promise<T> {
  return retry({ clock: systemClock(), delayMs: 100, withinMs: TIMEOUT_MS }, undefined, attempt);
}

/** Polls a condition of this process. */
export async function waitFor(what: string, isMet: () => boolean, everyMs = 2): Promise<void> {
  for (const until = performance.now() + TIMEOUT_MS; !isMet(); await sleep(everyMs)) {
    if (performance.now() > until) throw new Error(`timed out waiting for ${what}`);
  }
}
