// Where the pool of the built-in load balancer stands: in a ConfigMap, so that it can be changed while the cluster
// runs, by whoever may change ConfigMaps. The first host that is given a pool writes it there.
import { keyOf } from '../../../messaging/identity.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { PoolNow } from './plan.ts';
import { balancerPool } from './pool.ts';

const NAMESPACE = 'kube-system';
const NAME = 'load-balancer';
const FIELD = 'pool';
export const POOL_KEY = keyOf({ plural: 'configmaps', namespace: NAMESPACE, name: NAME });

export function poolConfig(text: string): KubeObject {
  const data = { [FIELD]: balancerPool(text).text };
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: NAME, namespace: NAMESPACE }, data };
}

export function poolTextIn(config: KubeObject | undefined): string | undefined {
  const { data } = (config ?? {}) as { data?: Record<string, unknown> };
  const text = data?.[FIELD];
  return typeof text === 'string' && text.trim() !== '' ? text : undefined;
}

/** What is written there may be anything. `services`: the network of the cluster's Services, of which none is given. */
export function poolIn(config: KubeObject | undefined, services: string): PoolNow {
  const text = poolTextIn(config);
  const where = `${FIELD} in configmap ${NAMESPACE}/${NAME}`;
  if (text === undefined) return { pool: undefined, problem: `no address pool is configured: no ${where}` };
  try {
    return { pool: balancerPool(text, services), problem: '' };
  } catch (error) {
    return { pool: undefined, problem: `${where}: ${(error as Error).message}` };
  }
}
