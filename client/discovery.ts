// The kinds that a client knows: the built-in ones, and those that it discovers from the cluster.

import { decode, encode } from '../messaging/envelope.ts';
import { DISCOVERY, discoveredKind, type KindSummary } from '../schemas/discovery.ts';
import { hasCode } from '../schemas/errors.ts';
import type { Kind } from '../schemas/kind.ts';
import { BUILT_IN, isSharedName, type KindTable, ServedKinds } from '../schemas/kind-table.ts';
import { callApi, type Requester } from './request.ts';
import { kindNamed } from './target.ts';

/** How long discovered kinds are cached. */
const CACHE_MS = 5_000;

export class Discovery {
  readonly #requester: Requester;
  #cache = { json: Buffer.from('{"items":[]}'), table: BUILT_IN, at: 0 };

  /** @internal */
  constructor(requester: Requester) {
    this.#requester = requester;
  }

  /** Fetches the kinds from the cluster. Returns the same table instance as long as the kinds do not change. */
  async refresh(): Promise<KindTable> {
    const json = await this.#fetch('');
    const known = this.#cache.json.equals(json)
      ? this.#cache
      : { json: Buffer.from(json), table: new ServedKinds(kindsIn(json)) };
    this.#cache = { json: known.json, table: known.table, at: this.#requester.clock.monotonic() };
    return known.table;
  }

  /** Returns a table that satisfies `has`, refreshing it if necessary. Built-in kinds need no request. */
  async tableWith(has: (table: KindTable) => unknown): Promise<KindTable> {
    if (has(BUILT_IN)) return BUILT_IN;
    const { table, at } = this.#cache;
    return this.#requester.clock.monotonic() - at < CACHE_MS && has(table) ? table : this.refresh();
  }

  /** Resolves a name such as `po` or `orders.example.dev` to its kind. Errors: `UNSUPPORTED`. */
  async named(kindName: string): Promise<Kind> {
    const builtIn = isSharedName(kindName) ? BUILT_IN.find(kindName) : undefined;
    try {
      return kindNamed(kindName, await this.tableWith((table) => table.find(kindName) !== builtIn));
    } catch (error) {
      // A built-in kind needs no permission for discovery.
      if (builtIn && hasCode(error, 'FORBIDDEN')) return builtIn;
      throw error;
    }
  }

  /** A discovered kind with its `jsonSchema`; empty when it is no longer served. */
  async withSchema({ plural }: Kind): Promise<Kind[]> {
    return kindsIn(await this.#fetch(plural));
  }

  /** Returns JSON, which need not be decoded if it has not changed. */
  async #fetch(name: string): Promise<Uint8Array> {
    const id = { plural: DISCOVERY, namespace: '', name };
    const { value, batch } = await callApi(this.#requester, { verb: 'get', id, acceptsBatch: true });
    return batch ?? encode(value);
  }
}

function kindsIn(json: Uint8Array): Kind[] {
  return (decode(json) as { items: KindSummary[] }).items.map(discoveredKind);
}
