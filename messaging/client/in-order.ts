// A reorder buffer for numbered messages. It drops duplicates, and holds an early message until its predecessors
// arrive.
export class InOrder<T> {
  readonly #early = new Map<number, T>();
  #taken = 0;

  /** True while there is a gap before a message that has arrived. */
  get isMissing(): boolean {
    return this.#early.size > 0;
  }

  /** Adds a message and yields all that are now deliverable. A message without a number is the next in sequence. */
  *take(one: T, number = this.#taken + 1): Generator<T> {
    if (number <= this.#taken) return;
    this.#early.set(number, one);
    for (let next = this.#early.get(this.#taken + 1); next; next = this.#early.get(this.#taken + 1)) {
      this.#taken += 1;
      this.#early.delete(this.#taken);
      yield next;
    }
  }
}
