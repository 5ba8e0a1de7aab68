// Keeps the records of a view's first load decoded for a few seconds. A starting host reads each of them about ten
// times, once for each index and read model.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import { isCustomPlural } from '../../../../messaging/identity.ts';
import type { Clock, Timer } from '../../../../messaging/ports.ts';
import { pluralOf, type ViewEntry } from './view-entry.ts';

/** Their size as stored. */
const MAX_BYTES = 32 * 1024 * 1024;
const KEEP_MS = 8_000;

export class FirstLoad {
  readonly #clock: Clock;
  readonly #evict: (entry: ViewEntry) => void;
  readonly #entries: ViewEntry[] = [];
  #bytes = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, evict: (entry: ViewEntry) => void) {
    this.#clock = clock;
    this.#evict = evict;
  }

  /** False if the caller must evict the entry. A replica stays small, so users' kinds are not kept. */
  keeps(entry: ViewEntry): boolean {
    if (this.#bytes + entry.sizeBytes > MAX_BYTES || isCustomPlural(pluralOf(entry.key))) return false;
    this.#bytes += entry.sizeBytes;
    this.#entries.push(entry);
    return true;
  }

  ended(): void {
    if (this.#entries.length > 0)
      this.#timer = backgroundOf(this.#clock).after(KEEP_MS, () => this.release());
  }

  release(): void {
    this.#timer?.cancel();
    for (const entry of this.#entries.splice(0)) this.#evict(entry);
  }
}
