// Finds outside work that is done a second time because its actor did not get the first result.

interface Unconfirmed {
  /** The name of the work and its input. */
  readonly work: string;
  readonly key: string;
  /** Aborted when the actor stops waiting. */
  readonly signal: AbortSignal;
}

export class LostResults {
  /** By the UID of the actor: work that is done, and whose result the actor has not got. */
  readonly #unconfirmed = new Map<string, Set<Unconfirmed>>();

  /** `repeat` is set if the outside world cannot recognise a repetition. Call `confirm` when the result arrives. */
  noteDone(
    uid: string,
    own: Unconfirmed,
    usesKey: boolean,
  ): { readonly repeat?: 'no-key' | 'other-key'; confirm(): void } {
    const all = this.#unconfirmed.get(uid) ?? new Set();
    const lost = [...all].filter(({ work, signal }) => work === own.work && signal.aborted);
    for (const one of lost) all.delete(one);
    this.#unconfirmed.set(uid, all.add(own));
    const confirm = (): void => void all.delete(own);
    if (lost.length > 0 && !usesKey) return { repeat: 'no-key', confirm };
    return lost.some(({ key }) => key !== own.key) ? { repeat: 'other-key', confirm } : { confirm };
  }

  /** Forgets the actor's lost results. */
  forget(uid: string): void {
    const all = this.#unconfirmed.get(uid);
    for (const one of all ?? []) if (one.signal.aborted) all!.delete(one);
  }
}
