// Sends the events of one handle one at a time. Queries need no turn, but only the server knows which events they are.
import { RemoteError } from './errors.ts';

/** The events that may be unanswered, as while the page is offline. */
const MAX_WAITING = 1_000;

export class Turns {
  /** The first one has started. */
  #line: { readonly type: string | undefined; readonly start: () => void }[] = [];
  #queries: readonly unknown[] = [];
  #waiting = 0;

  /** `type` is that of an event that may be a query. */
  async run<T>(work: () => Promise<T>, type?: string): Promise<T> {
    if (this.#waiting >= MAX_WAITING)
      throw new RemoteError(0, { code: 'TOO_MANY_REQUESTS', message: `${MAX_WAITING} events are waiting` });
    this.#waiting += 1;
    const turn = { type, start() {} };
    if (!this.#queries.includes(type) && this.#line.push(turn) > 1)
      await new Promise<void>((start) => (turn.start = start));
    try {
      return await work();
    } finally {
      this.#waiting -= 1;
      if (this.#line[0] === turn) this.#line.shift();
      this.#line[0]?.start();
    }
  }

  exempt(queries: readonly unknown[]): void {
    this.#queries = queries;
    for (const { type, start } of this.#line) if (queries.includes(type)) start();
    this.#line = this.#line.filter(({ type }) => !queries.includes(type));
    this.#line[0]?.start();
  }
}
