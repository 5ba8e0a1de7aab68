// The compactor's record of each key's current value, from which it learns what a write has made obsolete.
//
// Users' kinds can have millions of keys, so only their recent and their large values are kept exactly. The other keys
// go into Bloom filters, at two bytes each. A write to such a key obsoletes everything before it, at an estimated size.
// A false positive costs one removal that finds nothing.
import { hashOf, isUnboundedPlural } from '../../../../messaging/identity.ts';
import { pluralOf } from '../view/view-entry.ts';

export interface CurrentValue {
  readonly revision: number;
  readonly sizeBytes: number;
}

/** The number of small values of custom kinds at which the older half of them is moved to the filters. */
export const MAX_EXACT = 8_192;
/** The same while nearly every write is the first of its key. Such values are then freed before V8 promotes them. */
const MAX_EXACT_UNREPEATED = 512;
const SMALL_BYTES = 16 * 1024;
const FILTER_BITS = 2 ** 24;
const FILTER_KEYS = 2 ** 20;
const HASHES = 8;
/** After that, the last filter fills up, and false positives become more frequent. */
const MAX_FILTERS = 32;

export class CurrentValues {
  private readonly exact = new Map<string, CurrentValue>();
  /** Small values of custom kinds. Two short-lived maps leave far less garbage in the old heap than one that stays. */
  private recent = new Map<string, CurrentValue>();
  private older = new Map<string, CurrentValue>();
  private maxExact = MAX_EXACT;
  /** The writes that have replaced a value of a custom kind since `recent` was empty. */
  private repeats = 0;
  private readonly filters: Uint8Array[] = [];
  private filteredKeys = 0;
  private meanBytes = 0;

  /** The number of keys that are kept exactly. */
  get size(): number {
    return this.exact.size + this.recent.size + this.older.size;
  }

  /** 0 for a key that is not kept exactly. */
  revisionOf(key: string): number {
    return (this.exact.get(key) ?? this.recent.get(key) ?? this.older.get(key))?.revision ?? 0;
  }

  /** Records a write, and returns the value that it has replaced, if any. */
  replace(key: string, written: CurrentValue, isDeletion: boolean): CurrentValue | undefined {
    const recent = this.recent.get(key);
    if (recent && !isDeletion && written.sizeBytes <= SMALL_BYTES) {
      this.recent.set(key, written);
      this.repeats += 1;
      return recent;
    }
    const isUnbounded = isUnboundedPlural(pluralOf(key));
    const before = this.exact.get(key) ?? recent ?? this.older.get(key);
    this.exact.delete(key);
    this.recent.delete(key);
    this.older.delete(key);
    if (!isDeletion)
      (isUnbounded && written.sizeBytes <= SMALL_BYTES ? this.recent : this.exact).set(key, written);
    const isFiltered = !before && isUnbounded && this.isFiltered(key);
    if (isFiltered || (isUnbounded && before)) this.repeats += 1;
    if (this.recent.size >= this.maxExact / 2) this.moveOldest();
    if (!isFiltered) return before;
    const sizeBytes = Math.max(Math.min(written.sizeBytes, SMALL_BYTES), Math.round(this.meanBytes));
    return { revision: written.revision - 1, sizeBytes };
  }

  private moveOldest(): void {
    for (const [key, { sizeBytes }] of this.older) {
      if (this.isFiltered(key)) continue;
      if (this.filteredKeys % FILTER_KEYS === 0 && this.filters.length < MAX_FILTERS)
        this.filters.push(new Uint8Array(FILTER_BITS / 8));
      this.filteredKeys += 1;
      this.meanBytes += (sizeBytes - this.meanBytes) / this.filteredKeys;
      for (const bit of bitsOf(key)) this.filters.at(-1)![bit >>> 3]! |= 1 << (bit & 7);
    }
    const isUnrepeated = this.filters.length > 0 && this.repeats < this.recent.size / 16;
    this.maxExact = isUnrepeated ? MAX_EXACT_UNREPEATED : MAX_EXACT;
    [this.older, this.recent, this.repeats] = [this.recent, new Map(), 0];
  }

  private isFiltered(key: string): boolean {
    if (this.filters.length === 0) return false;
    const bits = bitsOf(key);
    return this.filters.some((filter) => bits.every((bit) => filter[bit >>> 3]! & (1 << (bit & 7))));
  }
}

function bitsOf(key: string): number[] {
  const bits: number[] = [];
  for (let [hash, index] = [hashOf(key), 0]; index < HASHES; index += 1) {
    hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d) + 0x9e3779b9;
    bits.push((hash >>> 8) % FILTER_BITS);
  }
  return bits;
}
