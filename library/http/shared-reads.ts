// Lets the streams that open together share their first read. The record of an actor with members grows with them, so
// a read for each would grow with their square. A read starts after all of its callers have asked, so it is current.
import type { Clock } from '../../messaging/ports.ts';

/** The time between two reads with one name. The first does not wait. */
const INTERVAL_MS = 200;

export class SharedReads {
  readonly #clock: Clock;
  readonly #recent = new Map<string, { readonly pause: Promise<unknown>; next?: Promise<unknown> }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  read<T>(name: string, read: () => Promise<T>): Promise<T> {
    const recent = this.#recent.get(name);
    if (recent) {
      recent.next ??= recent.pause.then(() => this.read(name, read));
      return recent.next as Promise<T>;
    }
    this.#recent.set(name, { pause: this.#clock.sleep(INTERVAL_MS).then(() => this.#recent.delete(name)) });
    return read();
  }
}
