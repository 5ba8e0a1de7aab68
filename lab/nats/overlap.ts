// Makes the handlers of a burst overlap. The replies to their reads wait until the program and the server are idle, so
// each handler that can run has read before the first one writes.
import type { NatsRun } from './run.ts';

const IDLE_MS = 40;
/** A program may never be idle, and the waits must not cause a timeout or a redelivery. */
const MAX_WAIT_MS = 500;
const MAX_SHARE_OF_ACK_WAIT = 0.1;
const MAX_ROUNDS = 6;
/** A round with one read suggests that the program handles one message at a time. */
const MAX_SINGLE_ROUNDS = 2;

export async function untilIdle(run: NatsRun): Promise<void> {
  const { currentAckWaitMs = Infinity } = run.deliveries;
  await run.waitFor(() => false, IDLE_MS, Math.min(MAX_WAIT_MS, currentAckWaitMs * MAX_SHARE_OF_ACK_WAIT));
}

export class ReadRounds {
  readonly #held: (() => void)[] = [];
  #rounds = 0;
  #singleRounds = 0;

  /** If this reply starts a round, the result resolves at its end. */
  add(run: NatsRun, send: () => void): Promise<void> | undefined {
    if (this.#rounds === MAX_ROUNDS || this.#singleRounds === MAX_SINGLE_ROUNDS) send();
    else if (this.#held.push(send) === 1) return untilIdle(run).then(() => this.#release());
    return undefined;
  }

  #release(): void {
    this.#rounds += 1;
    if (this.#held.length === 1) this.#singleRounds += 1;
    for (const send of this.#held.splice(0)) send();
  }
}
