// Keeps the encoded discovery and OpenAPI documents until the kinds that they describe change.
import { RecentCache } from '../actors/runtime/index.ts';
import { encode } from '../messaging/envelope.ts';
import { resourceNotFound } from './objects/target.ts';
import type { JsonResponse } from './responses.ts';

const MAX_BYTES = 64 * 2 ** 20;
/** A small document keeps a slab of Node's buffer pool in memory. */
const OVERHEAD_BYTES = 8 * 1_024;

/** Undefined if there is no such document. */
type Built = JsonResponse | undefined;

export class DocumentCache {
  private source: object | undefined;
  private documents = new RecentCache<JsonResponse>(MAX_BYTES);

  /** `build` may depend only on `source` and `name`. Another `source` drops all documents. Errors: `NOT_FOUND`. */
  async get(source: object, name: string, build: () => Built | Promise<Built>): Promise<JsonResponse> {
    if (source !== this.source) {
      this.source = source;
      this.documents = new RecentCache(MAX_BYTES);
    }
    const { documents } = this;
    const known = documents.get(name);
    if (known) return known;
    const built = await build();
    if (!built) throw resourceNotFound();
    const json = built.json ?? [encode(built.value)];
    const document = { value: undefined, json, type: built.type };
    // The compressed form lives as long as `json`.
    documents.set(name, document, 2 * json[0]!.length + OVERHEAD_BYTES);
    return document;
  }
}
