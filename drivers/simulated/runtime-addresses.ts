// Allocates IPs from a pod CIDR round-robin, like the host-local plugin, so that a released IP is reused last. The
// first IP is reserved for the bridge.

/** IPv4 only. */
export class PodAddresses {
  readonly #base: number;
  readonly #size: number;
  readonly #allocated = new Set<number>();
  /** The offset of the last allocated IP. Offset 1 belongs to the bridge. */
  #last = 1;

  /** @param cidr such as `10.244.1.0/24` */
  constructor(cidr: string) {
    const match = /^(\d+)\.(\d+)\.(\d+)\.(\d+)\/(\d+)$/.exec(cidr);
    const numbers = (match ?? []).slice(1).map(Number);
    const bits = numbers.pop();
    if (bits === undefined || bits > 30) throw new Error(`${cidr} is not a valid pod CIDR`);
    this.#size = 2 ** (32 - bits);
    this.#base = Math.floor(octetsToNumber(numbers) / this.#size);
  }

  /** Returns undefined if the CIDR is exhausted. */
  allocate(): string | undefined {
    const usable = this.#size - 3;
    if (this.#allocated.size >= usable) return undefined;
    do {
      this.#last = this.#last >= this.#size - 2 ? 2 : this.#last + 1;
    } while (this.#allocated.has(this.#last));
    this.#allocated.add(this.#last);
    return this.#format(this.#last);
  }

  /** Ignores an address outside this CIDR. */
  release(address: string): void {
    const numeric = octetsToNumber(address.split('.').map(Number));
    if (Math.floor(numeric / this.#size) === this.#base) this.#allocated.delete(numeric % this.#size);
  }

  #format(offset: number): string {
    const numeric = this.#base * this.#size + offset;
    return [24, 16, 8, 0].map((shift) => Math.floor(numeric / 2 ** shift) % 256).join('.');
  }
}

function octetsToNumber(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum * 256 + number, 0);
}
