// Whether the store of a private nats-server still answers. Asks over a connection of its own, now and then; one
// question that is lost means nothing, several in a row that the store is dead although its process lives. Ends
// nothing.
import { connectNats } from '../messaging/nats/index.ts';
import type { Clock } from '../messaging/ports.ts';
import { silentTrace, systemRandom } from '../messaging/system/index.ts';
import type { NatsServer } from './nats-server/index.ts';

const EVERY_MS = 5_000;
const WITHIN_MS = 3_000;
/** With the pauses between them about half a minute, which no busy machine is silent for. */
const MISSES = 4;
const QUESTION = '$JS.API.INFO';

export class StoreWatch {
  readonly #clock: Clock;
  #nextMs: number;
  #misses = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#nextMs = clock.monotonic() + EVERY_MS;
  }

  /** Asks when it is time to, within seconds; true when it has been silent for too long. */
  async isDead(server: Pick<NatsServer, 'url' | 'credentials'>): Promise<boolean> {
    if (this.#clock.monotonic() < this.#nextMs) return false;
    this.#misses = (await this.#answers(server)) ? 0 : this.#misses + 1;
    this.#nextMs = this.#clock.monotonic() + EVERY_MS;
    return this.#misses >= MISSES;
  }

  async #answers({ url, credentials }: Pick<NatsServer, 'url' | 'credentials'>): Promise<boolean> {
    const options = { servers: url, name: 'supervisor', random: systemRandom(), trace: silentTrace };
    try {
      const nats = await connectNats({
        ...options,
        ...credentials,
        clock: this.#clock,
        connectTimeoutMs: WITHIN_MS,
      });
      try {
        const { data } = await nats.bus.request(QUESTION, new Uint8Array(0), { timeoutMs: WITHIN_MS });
        return !('error' in (JSON.parse(new TextDecoder().decode(data)) as object));
      } finally {
        await nats.close();
      }
    } catch {
      return false;
    }
  }
}
