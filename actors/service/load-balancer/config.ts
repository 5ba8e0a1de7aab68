// Reads the address pool of the built-in load balancer from a ConfigMap, so that anyone who may edit it can change the
// pool at runtime. The first host that is started with a pool creates the ConfigMap.

import { keyOf } from '../../../messaging/identity.ts';
import type { ConfigMap } from '../../../schemas/config-map.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { ConfiguredPool } from './plan.ts';
import { balancerPool } from './pool.ts';

const NAMESPACE = 'kube-system';
const NAME = 'load-balancer';
const FIELD = 'pool';
export const POOL_KEY = keyOf({ plural: 'configmaps', namespace: NAMESPACE, name: NAME });

export function poolConfig(text: string): KubeObject {
  const data = { [FIELD]: balancerPool(text).text };
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: NAME, namespace: NAMESPACE }, data };
}

/** Stands for a missing ConfigMap, except for a Service with an address of the user's pool, which may come back. */
export function defaultConfig(pool: string | undefined, address: string | undefined): KubeObject | undefined {
  if (pool === undefined) return undefined;
  const isUsers = address !== undefined && balancerPool(pool).indexOf(address) === undefined;
  return isUsers ? undefined : poolConfig(pool);
}

export function poolTextIn(config: ConfigMap | undefined): string | undefined {
  const { data } = config ?? {};
  const text = data?.[FIELD];
  return typeof text === 'string' && text.trim() !== '' ? text : undefined;
}

/** Parses the pool, which may be invalid. `services` is the Service CIDR, which the pool must not overlap. */
export function readPoolConfig(config: KubeObject | undefined, services: string): ConfiguredPool {
  const text = poolTextIn(config);
  const where = `${FIELD} in configmap ${NAMESPACE}/${NAME}`;
  if (text === undefined) return { pool: undefined, problem: `no address pool is configured: no ${where}` };
  try {
    return { pool: balancerPool(text, services), problem: '' };
  } catch (error) {
    return { pool: undefined, problem: `${where}: ${(error as Error).message}` };
  }
}
