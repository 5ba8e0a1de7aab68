// The `kubernetes` Service, through which pods reach the API. The default namespace recreates it when it is deleted.
import { keyOf } from '../../messaging/identity.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { ServiceRanges } from './cluster-ranges.ts';
import { addressPool } from './ranges.ts';

const ID = { plural: 'services', namespace: 'default', name: 'kubernetes' };
export const KUBERNETES_SERVICE_KEY = keyOf(ID);

export function kubernetesService({ network }: ServiceRanges): KubeObject {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: {
      name: ID.name,
      namespace: ID.namespace,
      labels: { component: 'apiserver', provider: 'kubernetes' },
    },
    spec: {
      type: 'ClusterIP',
      clusterIP: addressPool(network).at(0),
      ports: [{ name: 'https', port: 443, protocol: 'TCP', targetPort: 6443 }],
    },
  };
}
