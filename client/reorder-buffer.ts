// A reorder buffer for numbered messages. It drops duplicates, and holds an early message until its predecessors
// arrive.
export class ReorderBuffer<T> {
  readonly #early = new Map<number, T>();
  #delivered = 0;

  /** True while there is a gap before a message that has arrived. */
  get hasGap(): boolean {
    return this.#early.size > 0;
  }

  /** Adds a message and yields all that are now deliverable. A message without a number is the next in sequence. */
  *add(message: T, number = this.#delivered + 1): Generator<T> {
    if (number <= this.#delivered) return;
    this.#early.set(number, message);
    for (let next = this.#early.get(this.#delivered + 1); next; next = this.#early.get(this.#delivered + 1)) {
      this.#delivered += 1;
      this.#early.delete(this.#delivered);
      yield next;
    }
  }
}
