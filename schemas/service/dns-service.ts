// The Service `kube-dns`, by which programs such as nginx find the cluster's name server. Pure.
//
// It has no selector and no endpoints, since each node routes it to its own server. It is a placeholder: a user's
// Service of that name replaces it. Its address is allocated like any other, so that the tenth of the range stays free
// for a user's CoreDNS.
import type { KubeObject } from '../object.ts';

const PLACEHOLDER = 'troupe.dev/placeholder';

export const DNS_PORT = 53;
export const DNS_SERVICE = {
  apiVersion: 'v1',
  kind: 'Service',
  metadata: {
    name: 'kube-dns',
    namespace: 'kube-system',
    labels: {
      'k8s-app': 'kube-dns',
      'kubernetes.io/cluster-service': 'true',
      'kubernetes.io/name': 'CoreDNS',
    },
    annotations: { [PLACEHOLDER]: 'true' },
  },
  spec: {
    ports: [
      { name: 'dns', port: DNS_PORT, protocol: 'UDP' },
      { name: 'dns-tcp', port: DNS_PORT, protocol: 'TCP' },
    ],
  },
};

/** True for the Service that a host created, until a user changes its spec or annotates it, as `kubectl apply` does. */
export function isDnsPlaceholder({ metadata }: KubeObject): boolean {
  const { name, namespace, generation, annotations = {} } = metadata;
  if (name !== DNS_SERVICE.metadata.name || namespace !== DNS_SERVICE.metadata.namespace) return false;
  return generation === 1 && Object.keys(annotations).join() === PLACEHOLDER;
}
