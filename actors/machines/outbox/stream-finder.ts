// Finds the stream that stores the subject of a message. A stream that has not answered yet looks like a plain
// subscriber, which never will, so JetStream is asked.
import type { World } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';

/** A replica can miss the refusals of a new stream for this long. */
const KEPT_MS = 1_000;
const MAX_SUBJECTS = 1_024;

/** The NATS user may not look streams up. */
export const UNKNOWN = Symbol('unknown');

type FinderWorld = Pick<World, 'bus' | 'store' | 'clock'>;

const finders = new WeakMap<object, StreamFinder>();

export class StreamFinder {
  readonly #world: FinderWorld;
  readonly #answers = new Map<string, Promise<string | undefined>>();
  #keptUntil = 0;
  /** The subjects and streams whose last message got no response. */
  readonly #silent = new Set<string>();

  static of(world: FinderWorld): StreamFinder {
    if (!finders.has(world)) finders.set(world, new StreamFinder(world));
    return finders.get(world)!;
  }

  private constructor(world: FinderWorld) {
    this.#world = world;
  }

  /** Errors: `UNAVAILABLE`, `TIMEOUT`. */
  async streamOf(subject: string): Promise<string | undefined | typeof UNKNOWN> {
    try {
      // Subjects often end with an ID, so one answer for their first token saves a lookup for each message.
      return (await this.#lookUp(subject.replace(/\..*/, '.>'))) && (await this.#lookUp(subject));
    } catch (error) {
      if (hasCode(error, 'FORBIDDEN')) return UNKNOWN;
      throw error;
    }
  }

  isSilent(receiver: string): boolean {
    return this.#silent.has(receiver);
  }

  setSilent(receiver: string, isSilent: boolean): void {
    if (this.#silent.size >= MAX_SUBJECTS) this.#silent.clear();
    if (isSilent) this.#silent.add(receiver);
    else this.#silent.delete(receiver);
  }

  #lookUp(pattern: string): Promise<string | undefined> | undefined {
    const { bus, store, clock } = this.#world;
    if (clock.monotonic() >= this.#keptUntil || this.#answers.size >= MAX_SUBJECTS) {
      this.#answers.clear();
      this.#keptUntil = clock.monotonic() + KEPT_MS;
    }
    const answer =
      this.#answers.get(pattern) ?? bus.streamOf?.(pattern) ?? store.jetStream?.streamOf(pattern);
    if (answer) this.#answers.set(pattern, answer);
    return answer;
  }
}
