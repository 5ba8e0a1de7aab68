// The subresources that change a pod's spec: `binding`, `ephemeralcontainers` and `resize`.
import type { Client } from '../../client/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { GatewayRequest } from '../request.ts';
import type { JsonResponse } from '../responses.ts';
import { patchObject } from './patch.ts';
import { getObject } from './read.ts';
import type { Target } from './target.ts';
import { writeOptions, writeResultResponse } from './write.ts';

export const POD_SPEC_SUBRESOURCES: readonly string[] = ['binding', 'ephemeralcontainers', 'resize'];

const BOUND: JsonResponse = {
  status: 201,
  value: { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Success', code: 201 },
};

/** `POST …/bindings`, the form of `pods/NAME/binding` that names the pod in the body. */
export async function handleBinding(request: GatewayRequest, namespace: string): Promise<JsonResponse> {
  const body = (await request.body()) as Partial<KubeObject> | undefined;
  const name = body?.metadata?.name;
  if (typeof name !== 'string' || name === '')
    throw new TroupeError('BAD_REQUEST', 'metadata.name: Required value: the name of the pod to bind');
  const options = { ...writeOptions(request), subresource: 'binding' };
  await request.client.raw.ask('patch', { plural: 'pods', namespace, name }, { body, options });
  return BOUND;
}

export async function handlePodSubresource(
  client: Client,
  request: GatewayRequest,
  target: Target,
): Promise<JsonResponse> {
  const { id, subresource } = target;
  const write = (body: unknown) =>
    client.raw.ask('patch', id, { body, options: { ...writeOptions(request), subresource: subresource } });
  switch (`${request.method} ${subresource}`) {
    case 'POST binding':
      await write(await request.body());
      return BOUND;
    case 'GET resize':
    case 'GET ephemeralcontainers':
      return getObject(client, request, target);
    case 'PATCH resize':
    case 'PATCH ephemeralcontainers':
      return patchObject(client, request, target);
    case 'PUT resize':
      return writeResultResponse(request, target, await write(await request.body()));
    case 'PUT ephemeralcontainers': {
      const { metadata, spec } = ((await request.body()) ?? {}) as Partial<Pod>;
      const ephemeralContainers = spec?.ephemeralContainers ?? null;
      return writeResultResponse(request, target, await write({ metadata, spec: { ephemeralContainers } }));
    }
    default:
      throw new TroupeError('UNSUPPORTED', `${request.method} is not supported on pods/${subresource}`);
  }
}
