// Adds the Leases of nodes to the get, list and watch of stored Leases.
import type { WatchEvent } from '../../client/index.ts';
import type { ActorId } from '../../messaging/identity.ts';
import { hasCode } from '../../schemas/errors.ts';
import { subdomainErrors } from '../../schemas/names.ts';
import { getObject } from '../objects/read.ts';
import { representationFor } from '../objects/representation.ts';
import type { Target } from '../objects/target.ts';
import { listOptionsOf, selectorsOf } from '../query.ts';
import type { GatewayRequest } from '../request.ts';
import type { JsonResponse } from '../responses.ts';
import type { NodeLeases } from './node-leases.ts';

export async function getLease(
  leases: NodeLeases,
  request: GatewayRequest,
  target: Target,
): Promise<JsonResponse> {
  const { name } = target.id;
  try {
    return await getObject(request.client, request, target);
  } catch (error) {
    const mayBeNode = hasCode(error, 'NOT_FOUND') && subdomainErrors(name).length === 0;
    const lease = mayBeNode && (await leases.get(name, request.signal));
    if (!lease) throw error;
    return { value: representationFor(request, target.kind).object(lease) };
  }
}

/** The Leases of nodes follow the stored ones on the last page, regardless of `limit`. */
export async function listLeases(
  leases: NodeLeases,
  request: GatewayRequest,
  { kind, id }: Target,
): Promise<JsonResponse> {
  const { client, query, signal, limiter } = request;
  const { list, warnings } = await client.raw.list(id, listOptionsOf(query), signal, limiter);
  const derived = list.metadata.continue ? [] : await leases.list(selectorsOf(query), signal);
  const items = [...list.items, ...derived];
  return { value: representationFor(request, kind).list({ metadata: list.metadata, items }), warnings };
}

/**
 * Reports the changes of stored and derived Leases until `signal` is aborted. A client resumes a watch from the version
 * of its last event, so a derived event repeats the version that the watch has reached.
 */
export async function watchLeases(
  leases: NodeLeases,
  { client, query }: GatewayRequest,
  id: ActorId,
  { resourceVersion, signal }: { readonly resourceVersion: string; readonly signal: AbortSignal },
  onEvent: (event: WatchEvent) => void,
): Promise<void> {
  const selectors = selectorsOf(query);
  let reached = resourceVersion;
  const stored = async () => {
    for await (const event of client.raw.changes(id, { ...selectors, resourceVersion, signal })) {
      reached = event.object.metadata.resourceVersion ?? reached;
      onEvent(event);
    }
  };
  const derived = leases.watch(selectors, resourceVersion, signal, ({ type, object }) =>
    onEvent({ type, object: { ...object, metadata: { ...object.metadata, resourceVersion: reached } } }),
  );
  await Promise.race([stored(), derived]);
}
