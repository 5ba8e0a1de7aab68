// Remembers the results of runs. A run is deterministic, so a repeated check simulates only what its changes affect.
import { deserialize, serialize } from 'node:v8';
import type { RunSeed } from './trial.ts';

/** Further results are not kept. */
const MAX_BYTES = 128 * 2 ** 20;

export class RunCache {
  readonly #results = new Map<string, Buffer>();
  #bytes = 0;

  around(runSeed: RunSeed): RunSeed {
    return async (options) => {
      const key = JSON.stringify(options);
      const known = this.#results.get(key);
      if (known) return deserialize(known);
      const result = await runSeed(options);
      const bytes = serialize(result);
      this.#bytes += key.length + bytes.length;
      if (this.#bytes <= MAX_BYTES) this.#results.set(key, bytes);
      return result;
    };
  }
}
