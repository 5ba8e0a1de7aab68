// Reads or sets the replica count of a workload through its scale subresource.
import type { ActorId } from '../messaging/identity.ts';
import { callApi, type Requester } from './request.ts';
import type { Scale, ScaleOptions } from './types.ts';

/** Without `replicas`, only reads the scale. Errors: `NOT_FOUND`, `INVALID`, `CONFLICT`. */
export async function requestScale(
  requester: Requester,
  id: ActorId,
  replicas: number | undefined,
  options: ScaleOptions,
): Promise<Scale> {
  const { resourceVersion, ...rest } = options;
  const metadata = { name: id.name, namespace: id.namespace, resourceVersion };
  const scale = { apiVersion: 'autoscaling/v1', kind: 'Scale', metadata, spec: { replicas } };
  const body = replicas === undefined ? {} : scale;
  return (await callApi(requester, { verb: 'scale', id, body, options: rest })).value as Scale;
}
