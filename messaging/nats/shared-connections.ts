// A short-lived pool of shared connections that are closed together. A connection that is still opening at that time is
// closed as soon as it opens. A failed connection is retried by the next caller.

export class SharedConnections<T extends { close(): Promise<unknown> }> {
  readonly #open: (address: string) => Promise<T>;
  readonly #opened = new Map<string, Promise<T | undefined>>();

  constructor(open: (address: string) => Promise<T>) {
    this.#open = open;
  }

  /** Resolves to undefined if the connection cannot be opened. */
  get(address: string): Promise<T | undefined> {
    const existing = this.#opened.get(address);
    if (existing) return existing;
    const opening: Promise<T | undefined> = this.#open(address).catch(() => {
      // The pool may have been closed in the meantime, and hold a newer connection to this address.
      if (this.#opened.get(address) === opening) this.#opened.delete(address);
      return undefined;
    });
    this.#opened.set(address, opening);
    return opening;
  }

  close(): void {
    for (const opening of this.#opened.values()) void opening.then((one) => one?.close());
    this.#opened.clear();
  }
}
