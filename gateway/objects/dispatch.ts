// Dispatches a request for objects to its handler, by method and path.

import { getLease, listLeases } from '../kubelet/lease-reads.ts';
import { includesNodeLeases } from '../kubelet/node-leases.ts';
import { isWatch } from '../query.ts';
import type { GatewayRequest } from '../request.ts';
import type { GatewayResponse } from '../responses.ts';
import { deleteCollection, deleteObject } from './delete.ts';
import { patchObject } from './patch.ts';
import { getObject, listObjects } from './read.ts';
import { handleSubresource } from './subresources.ts';
import { hasDeleteCollection, methodNotAllowed, type PathParams, resolveApiPath } from './target.ts';
import { type WatchWorld, watchObjects } from './watch.ts';
import { createObject, replaceObject } from './write.ts';

export async function handleObjectRequest(
  world: WatchWorld,
  request: GatewayRequest,
  params: PathParams,
): Promise<GatewayResponse> {
  const { limits } = world;
  const { client, method, query } = request;
  const target = await resolveApiPath(params, client.kinds);
  if (target.subresource !== '') return handleSubresource(client, request, target);
  if (method === 'GET' && includesNodeLeases(target.id)) {
    if (target.id.name !== '') return getLease(world.nodeLeases, request, target);
    if (!isWatch(query)) return listLeases(world.nodeLeases, request, target);
  }
  if (target.id.name !== '') {
    if (method === 'GET') return getObject(client, request, target);
    if (method === 'PUT') return replaceObject(client, request, target);
    if (method === 'PATCH') return patchObject(client, request, target);
    if (method === 'DELETE') return deleteObject(client, request, target);
  } else {
    if (method === 'GET')
      return isWatch(query)
        ? watchObjects(world, request, target)
        : listObjects(client, request, target, world.omitsItemTypes);
    // A namespaced collection is read-only across all namespaces.
    if (target.kind.namespaced && target.id.namespace === '') throw methodNotAllowed();
    if (method === 'POST') return createObject(client, request, target);
    if (method === 'DELETE' && hasDeleteCollection(target.kind))
      return deleteCollection(client, request, target, limits);
  }
  throw methodNotAllowed();
}
