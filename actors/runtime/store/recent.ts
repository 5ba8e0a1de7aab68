// A cache of the most recent values by key, within a byte budget. Two generations avoid per-key eviction state.

export class RecentCache<T> {
  private readonly generationBytes: number;
  private readonly onEvict: ((value: T) => void) | undefined;
  private young = new Map<string, T>();
  private old = new Map<string, T>();
  private bytes = 0;

  constructor(maxBytes: number, onEvict?: (value: T) => void) {
    this.generationBytes = maxBytes / 2;
    this.onEvict = onEvict;
  }

  set(key: string, value: T, sizeBytes: number): void {
    this.old.delete(key);
    this.young.set(key, value);
    this.bytes += sizeBytes;
    if (this.bytes <= this.generationBytes) return;
    if (this.onEvict) this.old.forEach(this.onEvict);
    [this.old, this.young, this.bytes] = [this.young, new Map(), 0];
  }

  get(key: string): T | undefined {
    return this.young.get(key) ?? this.old.get(key);
  }

  has(key: string): boolean {
    return this.young.has(key) || this.old.has(key);
  }

  keys(): string[] {
    return [...this.old.keys(), ...this.young.keys()];
  }

  /** Removes the value of a key and returns it. */
  take(key: string): T | undefined {
    const generation = this.young.has(key) ? this.young : this.old;
    const value = generation.get(key);
    generation.delete(key);
    return value;
  }
}
