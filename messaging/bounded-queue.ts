// A FIFO queue bounded by count and bytes. After one overflow it rejects all further items, so its reader never
// receives an item that follows a gap.
export class BoundedQueue<T> {
  readonly #maxItems: number;
  readonly #maxBytes: number;
  #incoming: { item: T; bytes: number }[] = [];
  /** Oldest last. */
  #outgoing: { item: T; bytes: number }[] = [];
  #bytes = 0;
  #overflowed = false;

  constructor(maxItems: number, maxBytes: number) {
    this.#maxItems = maxItems;
    this.#maxBytes = maxBytes;
  }

  /** False when the item was not accepted. */
  push(item: T, bytes: number): boolean {
    const length = this.#incoming.length + this.#outgoing.length;
    this.#overflowed ||= length >= this.#maxItems || this.#bytes + bytes > this.#maxBytes;
    if (this.#overflowed) return false;
    this.#incoming.push({ item, bytes });
    this.#bytes += bytes;
    return true;
  }

  shift(): T | undefined {
    if (this.#outgoing.length === 0) this.#outgoing = this.#incoming.splice(0).reverse();
    const next = this.#outgoing.pop();
    this.#bytes -= next?.bytes ?? 0;
    return next?.item;
  }

  clear(): void {
    this.#incoming = [];
    this.#outgoing = [];
    this.#bytes = 0;
  }
}
