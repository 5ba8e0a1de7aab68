// The get and list verbs. Hosts serve the pages of a list from one snapshot, and continue tokens pass through
// unchanged.

import { encodeContinueToken, parseContinueToken } from '../../actors/resources/index.ts';
import type { Client } from '../../client/index.ts';
import type { BatchPage } from '../../client/listing.ts';
import { decode, encode, statusOf } from '../../messaging/envelope.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { listOptionsOf, resourceVersionOf } from '../query.ts';
import type { GatewayRequest } from '../request.ts';
import type { JsonResponse } from '../responses.ts';
import { type Representation, representationFor, requestedForm } from './representation.ts';
import type { Target } from './target.ts';

const COMMA = Buffer.from(',');

export async function getObject(
  { raw }: Client,
  request: GatewayRequest,
  { kind, id }: Target,
): Promise<JsonResponse> {
  const resourceVersion = resourceVersionOf(request.query);
  // Over HTTP, `resourceVersion` means "not older than", but the NATS get verb reads it as "exactly". A list request
  // therefore waits for that revision first.
  if (resourceVersion) await raw.list({ ...id, name: '' }, { resourceVersion, limit: 1 });
  const { value, batch, warnings } = await raw.ask('get', id, {
    options: resourceVersion === 0 ? { resourceVersion } : undefined,
    acceptsBatch: true,
  });
  if (batch && !requestedForm(request)) return { value: undefined, json: [batch], warnings };
  const object = (batch ? decode(batch) : value) as KubeObject;
  return { value: representationFor(request, kind).object(object), warnings };
}

/** An expired page is answered with a token that continues after the same object in the current state. */
export async function listObjects(
  client: Client,
  request: GatewayRequest,
  target: Target,
  omitsItemTypes = false,
): Promise<JsonResponse> {
  try {
    return await listPage(client, request, target, representationFor(request, target.kind, omitsItemTypes));
  } catch (error) {
    const position =
      hasCode(error, 'GONE') && parseContinueToken(request.query.get('continue'), target.id.plural);
    if (!position) throw error;
    return {
      status: 410,
      value: { ...statusOf(error), metadata: { continue: encodeContinueToken(position.after) } },
    };
  }
}

async function listPage(
  client: Client,
  request: GatewayRequest,
  { id }: Target,
  representation: Representation,
): Promise<JsonResponse> {
  const options = listOptionsOf(request.query);
  const { rows, form = rows && { isRows: true } } = representation;
  if (!form) {
    const { list, warnings } = await client.raw.list(id, options, request.signal, request.limiter);
    return { value: representation.list(list), warnings };
  }
  const { metadata, pages, warnings } = await client.raw.listBatches(
    id,
    options,
    form,
    request.signal,
    request.limiter,
  );
  const arrayOf =
    rows ?? ((page: BatchPage) => (Array.isArray(page) ? encode(page.map(representation.object)) : page));
  const arrays = pages.map(arrayOf);
  return {
    value: undefined,
    json: withItems(encode(representation.list({ metadata, items: [] })), arrays),
    warnings,
  };
}

/** Inserts the elements of JSON arrays into a list that ends with its empty items or rows, `[]}`. */
function withItems(empty: Uint8Array, arrays: readonly Uint8Array[]): Uint8Array[] {
  const elements = arrays.map((array) => array.subarray(1, -1)).filter(({ length }) => length > 0);
  const separated = elements.flatMap((bytes) => [COMMA, bytes]).slice(1);
  return [empty.subarray(0, -2), ...separated, empty.subarray(-2)];
}
