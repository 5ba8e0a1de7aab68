// A page of a list in the form that a gateway forwards without decoding it.
import { encode, HEADER } from '../../../messaging/envelope.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { withImpliedManager } from './ownership/update.ts';
import type { ApiReply } from './reads.ts';

const HEADERS_BYTES = 4_096;

/** Returns the page unchanged if it would not fit in a message with its implied `managedFields`. */
export function asBatch(page: ApiReply, kind: Kind, maxPayloadBytes: number): ApiReply {
  const { metadata, items } = page.value as { metadata: object; items: KubeObject[] };
  const data = encode(items.map((object) => withImpliedManager(object, kind)));
  if (data.length > maxPayloadBytes - HEADERS_BYTES) return page;
  return { value: undefined, data, headers: { ...page.headers, [HEADER.batch]: JSON.stringify(metadata) } };
}
