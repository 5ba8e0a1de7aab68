// Holds the calls of a large fan-out in memory until it is their turn, since each commit writes the whole outbox.
//
// Only the calls of work that runs again after a crash are held, so a crash loses none. A step that ends such work, or
// that sends a message, first moves them into the outbox (decisions/decide-outbox.ts).
//
// Receivers can be slow, or wait for each other. So if few outcomes arrive, the calls in flight no longer count.
import type { Clock, Timer } from '../../../messaging/ports.ts';
import type { OutboxMessage } from '../../runtime/index.ts';
import type { NewCall } from '../definition/outbox-protocol.ts';

/** An actor with no more open calls holds none. Beyond that, it is the number of receivers in flight. */
export const WINDOW_LIMITS = { width: 100 };
/** The interval of the check for slow receivers, and the longest time for which an outcome waits for others. */
export const WINDOW_MS = 250;
const FEW_OUTCOMES = 8;

export class CallWindow<Held extends { readonly call: NewCall }> {
  /** The runs whose calls were held since the window was last empty. */
  readonly runs = new Set<string>();
  private readonly clock: Clock;
  private readonly onSlow: () => void;
  /** By receiver, in order. */
  private readonly lanes = new Map<string, Held[]>();
  /** The messages up to this number do not count. */
  private slowThrough = 0;
  private isSlow = false;
  private outcomes = 0;
  private timer: Timer | undefined;

  constructor(clock: Clock, onSlow: () => void) {
    this.clock = clock;
    this.onSlow = onSlow;
  }

  get isEmpty(): boolean {
    return this.lanes.size === 0;
  }

  get held(): Held[] {
    return [...this.lanes.values()].flat();
  }

  hold(held: Held): void {
    const { to, call } = held.call.message;
    if (!this.lanes.has(to)) this.lanes.set(to, []);
    this.lanes.get(to)!.push(held);
    this.runs.add(call.run);
  }

  onOutcome(): void {
    this.outcomes += 1;
  }

  /** Takes the next call of each receiver that has none among these messages, as far as there is room. */
  take(messages: readonly OutboxMessage[], delivered: ReadonlySet<number>): Held[] {
    if (this.isSlow) this.slowThrough = messages.at(-1)?.sequence ?? 0;
    this.isSlow = false;
    const busy = new Set<string>();
    let room = WINDOW_LIMITS.width;
    for (const message of messages) {
      if (!('to' in message) || !message.call || delivered.has(message.sequence)) continue;
      if (!busy.has(message.to) && message.sequence > this.slowThrough) room -= 1;
      busy.add(message.to);
    }
    const taken: Held[] = [];
    for (const [to, calls] of this.lanes) {
      if (taken.length >= room) break;
      if (busy.has(to)) continue;
      taken.push(calls.shift()!);
      if (calls.length === 0) this.lanes.delete(to);
    }
    if (this.isEmpty) this.takeAll();
    else if (taken.length >= room && !this.timer) this.checkLater();
    return taken;
  }

  takeAll(): Held[] {
    const { held } = this;
    this.lanes.clear();
    this.runs.clear();
    this.timer?.cancel();
    this.timer = undefined;
    return held;
  }

  private checkLater(): void {
    this.outcomes = 0;
    this.timer = this.clock.after(WINDOW_MS, () => {
      this.timer = undefined;
      this.isSlow = this.outcomes < FEW_OUTCOMES;
      if (this.isSlow) this.onSlow();
      else this.checkLater();
    });
  }
}
