// Handles requests for subresources, such as an object's status and scale and a pod's eviction.

import type { Client } from '../../client/index.ts';
import { retryOnConflict } from '../../client/retry-on-conflict.ts';
import { isCustomPlural } from '../../messaging/identity.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { hasStatusSubresource } from '../../schemas/kind.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { applyPatch, PATCH_MEDIA_TYPES } from '../../schemas/patch/apply-patch.ts';
import { lacksResourceVersion, missingResourceVersion } from '../../schemas/update-version.ts';
import { booleanParam } from '../query.ts';
import { type GatewayRequest, mediaTypeOf } from '../request.ts';
import type { JsonResponse } from '../responses.ts';
import { APPLY, patchObject } from './patch.ts';
import { handlePodSubresource, POD_SPEC_SUBRESOURCES } from './pod-subresources.ts';
import { getObject } from './read.ts';
import { resourceNotFound, type Target } from './target.ts';
import { parseDryRunValues, writeOptions, writeResultResponse } from './write.ts';

export function handleSubresource(
  client: Client,
  request: GatewayRequest,
  target: Target,
): Promise<JsonResponse> {
  const { method } = request;
  const { subresource, id } = target;
  const resource = `${id.plural}/${subresource}`;
  if (id.plural === 'pods' && POD_SPEC_SUBRESOURCES.includes(subresource))
    return handlePodSubresource(client, request, target);
  // COMPAT(0.11.0): its discovery lists this route, although the kind has no status.
  if (resource === 'volumesnapshotclasses/status' && method === 'GET')
    return getObject(client, request, target);
  // A status request returns the whole object, so without this check a rule for `*/status` would expose Secrets.
  if (subresource === 'status' && !hasStatusSubresource(target.kind)) throw resourceNotFound();
  if (subresource === 'scale' && !target.kind.scale && !isCustomPlural(id.plural)) throw resourceNotFound();
  const isStatus = subresource === 'status' || resource === 'certificatesigningrequests/approval';
  if (isStatus && method === 'GET') return getObject(client, request, target);
  if (isStatus && method === 'PATCH') return patchObject(client, request, target);
  if (isStatus && method === 'PUT') return replaceStatus(client, request, target);
  if (subresource === 'scale' && ['GET', 'PUT', 'PATCH'].includes(method))
    return scale(client, request, target);
  if (isCustomPlural(id.plural) && subresource !== 'scale' && method === 'PATCH')
    return patchObject(client, request, target);
  if (resource === 'namespaces/finalize' && method === 'PUT') return finalize(client, request, target);
  if (resource === 'pods/eviction' && method === 'POST') return evict(client, request, target);
  if (resource === 'serviceaccounts/token' && method === 'POST') return token(client, request, target);
  if (
    isStatus ||
    subresource === 'scale' ||
    ['pods/eviction', 'serviceaccounts/token', 'namespaces/finalize'].includes(resource)
  ) {
    throw new TroupeError('UNSUPPORTED', `${method} is not supported on ${resource}`);
  }
  throw resourceNotFound();
}

async function replaceStatus(
  { raw }: Client,
  request: GatewayRequest,
  target: Target,
): Promise<JsonResponse> {
  const { status = {}, metadata } = ((await request.body()) ?? {}) as Partial<KubeObject>;
  if (lacksResourceVersion(target.id, metadata?.resourceVersion)) {
    // A missing object is reported first.
    await raw.ask('get', target.id);
    throw missingResourceVersion(target.id);
  }
  const options = {
    ...writeOptions(request),
    subresource: target.subresource,
    resourceVersion: metadata?.resourceVersion,
  };
  const patch = [
    { op: 'add', path: '/status', value: status },
    { op: 'add', path: '/metadata/labels', value: metadata?.labels ?? {} },
    { op: 'add', path: '/metadata/annotations', value: metadata?.annotations ?? {} },
  ];
  return writeResultResponse(
    request,
    target,
    await raw.patch(target.id, { patch, type: PATCH_MEDIA_TYPES.json, options }),
  );
}

/** The scale subresource. kubectl patches it, and controllers replace it. */
async function scale({ raw }: Client, request: GatewayRequest, { id }: Target): Promise<JsonResponse> {
  const read = async () => (await raw.ask('scale', id, { body: {} })).value as KubeObject;
  if (request.method === 'GET') return { value: await read() };
  const given = await request.body();
  const write = async (sent: unknown) => {
    const body = withDefaultReplicas(sent);
    return { value: (await raw.ask('scale', id, { body, options: writeOptions(request) })).value };
  };
  if (request.method === 'PUT') return write(given);
  const isApply = mediaTypeOf(request) === APPLY;
  // A write to the scale is an ordinary update, so it cannot report the conflicts of an apply.
  if (isApply && !booleanParam(request.query, 'force'))
    throw new TroupeError(
      'UNSUPPORTED_MEDIA',
      'a server-side apply of the scale subresource needs force=true',
    );
  const type = isApply ? PATCH_MEDIA_TYPES.merge : mediaTypeOf(request);
  const patch = async () => {
    const current = await read();
    const { metadata, ...rest } = applyPatch(current, given, type);
    // The result of a JSON patch can depend on the Scale that was read. Other patches only set the replicas.
    const isPinned =
      type === PATCH_MEDIA_TYPES.json || metadata.resourceVersion !== current.metadata.resourceVersion;
    return write({ ...rest, metadata: { ...metadata, ...(!isPinned && { resourceVersion: undefined }) } });
  };
  return type === PATCH_MEDIA_TYPES.json ? retryOnConflict(patch) : patch();
}

/** Go clients omit zero replicas from a Scale. A body of another kind is left for the host to reject. */
function withDefaultReplicas(body: unknown): unknown {
  if (!isPlainObject(body) || !isPlainObject(body.metadata)) return body;
  const spec = body.spec ?? {};
  return isPlainObject(spec) ? { ...body, spec: { ...spec, replicas: spec.replicas ?? 0 } } : body;
}

async function finalize({ raw }: Client, request: GatewayRequest, target: Target): Promise<JsonResponse> {
  const options = { ...writeOptions(request), subresource: 'finalize' };
  const result = await raw.ask('patch', target.id, { body: await request.body(), options });
  return writeResultResponse(request, target, result);
}

async function token({ raw }: Client, request: GatewayRequest, { id }: Target): Promise<JsonResponse> {
  const { value } = await raw.ask('token', id, {
    body: await request.body(),
    options: writeOptions(request),
  });
  return { status: 201, value };
}

async function evict({ raw }: Client, request: GatewayRequest, { id }: Target): Promise<JsonResponse> {
  const given = ((await request.body()) ?? {}) as { deleteOptions?: { dryRun?: string[] } };
  const dryRunValues = [...request.query.getAll('dryRun'), given.deleteOptions?.dryRun ?? []].flat();
  const deleteOptions = {
    ...given.deleteOptions,
    ...(parseDryRunValues(dryRunValues) && { dryRun: ['All'] }),
  };
  const { value, warnings } = await raw.ask('evict', id, { body: { ...given, deleteOptions } });
  return { status: 201, value, warnings };
}
