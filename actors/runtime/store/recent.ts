// A cache of the most recent values by key, within a byte budget. Two generations avoid per-key eviction state.

export class RecentCache<T, Key = string> {
  private readonly generationBytes: number;
  private readonly onEvict: ((value: T) => void) | undefined;
  private young = new Map<Key, T>();
  private old = new Map<Key, T>();
  private bytes = 0;

  constructor(maxBytes: number, onEvict?: (value: T) => void) {
    this.generationBytes = maxBytes / 2;
    this.onEvict = onEvict;
  }

  set(key: Key, value: T, sizeBytes: number): void {
    this.old.delete(key);
    this.young.set(key, value);
    this.bytes += sizeBytes;
    if (this.bytes <= this.generationBytes) return;
    if (this.onEvict) this.old.forEach(this.onEvict);
    [this.old, this.young, this.bytes] = [this.young, new Map(), 0];
  }

  get(key: Key): T | undefined {
    return this.young.get(key) ?? this.old.get(key);
  }

  has(key: Key): boolean {
    return this.young.has(key) || this.old.has(key);
  }

  keys(): Key[] {
    return [...this.old.keys(), ...this.young.keys()];
  }

  /** Removes the value of a key and returns it. */
  take(key: Key): T | undefined {
    const generation = this.young.has(key) ? this.young : this.old;
    const value = generation.get(key);
    generation.delete(key);
    return value;
  }
}
