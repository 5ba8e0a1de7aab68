// metrics.k8s.io: the current resource usage of pods and nodes.
import type { Client } from '../../client/index.ts';
import type { MetricsList } from '../../schemas/usage.ts';
import { isWatch, selectorsOf } from '../query.ts';
import type { GatewayRequest } from '../request.ts';
import type { JsonResponse } from '../responses.ts';
import { methodNotAllowed, type PathParams, resourceNotFound } from './target.ts';

/** Errors: `NOT_FOUND`, also for a pod or node that is not running. */
export async function handleMetrics(
  { raw }: Client,
  request: GatewayRequest,
  params: PathParams,
): Promise<JsonResponse> {
  const { plural = '', namespace = '', name = '' } = params;
  if (plural !== 'pods' && (plural !== 'nodes' || namespace !== '')) throw resourceNotFound();
  // The caller was authorized to watch, not to list.
  if (name === '' && isWatch(request.query)) throw methodNotAllowed();
  const id = { plural, namespace, name };
  const { value, warnings } = await raw.ask('usage', id, { options: selectorsOf(request.query) });
  if (name === '') return { value, warnings };
  const [one] = (value as MetricsList).items;
  if (!one) throw resourceNotFound();
  return { value: one, warnings };
}
