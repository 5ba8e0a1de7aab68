// Lines up the messages of one host that a receiver has refused for lack of room. Only a few are sent again at a time,
// so the attempts for each message do not grow with the number of senders. A first attempt never waits here, since it
// may be the event that makes room.
import { backOff } from '../../../schemas/back-off.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { Runtime } from '../../runtime/index.ts';
import { isDeferral } from '../record/stored-deferred.ts';

/** A quarter of a default mailbox. */
const WIDTH = 64;
/** A receiver can hold a call for long, so an attempt gives up its place after this time. */
const MAX_TURN_MS = 2_000;
const FIRST_PAUSE_MS = 200;
const MAX_PAUSE_MS = 1_000;

/** By host and receiver. A line exists only while it has messages. */
const lines = new WeakMap<Runtime, Map<string, RetryLine>>();

export function isOverload(error: unknown): boolean {
  return hasCode(error, 'TOO_MANY_REQUESTS') && !isDeferral(error);
}

export class RetryLine {
  /** The receiver has asked for stamps from this revision on. */
  horizon = 0;
  /** Each belongs to a stored message, so the activations bound their number. */
  private readonly waiting: (() => void)[] = [];
  private running = 0;
  /** The refused attempts since the last one that succeeded. */
  private refusals = 0;

  /** Runs `attempt` in its turn. */
  static async run(host: Runtime, to: string, attempt: (line: RetryLine) => Promise<void>): Promise<void> {
    const byReceiver = lines.get(host) ?? new Map<string, RetryLine>();
    const line = byReceiver.get(to) ?? new RetryLine();
    lines.set(host, byReceiver.set(to, line));
    await line.enter(host);
    let hasLeft = false;
    const leave = () => {
      if (hasLeft) return;
      hasLeft = true;
      timer.cancel();
      const next = line.waiting.shift();
      if (next) next();
      else if (--line.running === 0) byReceiver.delete(to);
    };
    const timer = host.world.clock.after(MAX_TURN_MS, leave);
    try {
      await attempt(line);
      line.refusals = 0;
    } catch (error) {
      if (isOverload(error)) line.refusals += 1;
      throw error;
    } finally {
      leave();
    }
  }

  private async enter({ world: { clock }, stopped }: Runtime): Promise<void> {
    if (this.running < WIDTH) this.running += 1;
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    if (this.refusals > 0)
      await clock.sleep(backOff(Math.floor(this.refusals / WIDTH), FIRST_PAUSE_MS, MAX_PAUSE_MS), stopped);
  }
}
