// The objects that a new cluster has.
import type { Api } from '../../../bench/versus/api.ts';
import { untilAccepted } from '../../../bench/versus/side.ts';
import { listableResources, read } from './resources.ts';

const API_SLICE = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes';
/** These belong to Kubernetes' own components, or to features that Troupe implements without them. */
const ABSENT = /^(APIService|IPAddress|Lease kube-system|(Cluster)?Role(Binding)? \S*\/system:)/;

/** By kind, namespace and name. */
export async function initialObjects(api: Api): Promise<Record<string, any>> {
  await untilAccepted(() => api.send('GET', API_SLICE));
  const objects: Record<string, any> = {};
  for (const { path, apiVersion, kind } of await listableResources(api)) {
    if (kind === 'ComponentStatus' || apiVersion.startsWith('metrics.')) continue;
    for (const item of (await read(api, path)).items)
      objects[`${kind} ${item.metadata.namespace ?? ''}/${item.metadata.name}`] = {
        apiVersion,
        kind,
        ...item,
      };
  }
  return objects;
}

export function absentFrom(ours: object, theirs: object): string[] {
  return Object.keys(theirs).filter((key) => !(key in ours) && !ABSENT.test(key));
}

/** What a program reads to find the API, without the addresses and port numbers of the servers. */
export function apiAddressIn(objects: Record<string, any>): object {
  const [service, endpoints, slice] = ['Service', 'Endpoints', 'EndpointSlice'].map(
    (kind) => objects[`${kind} default/kubernetes`],
  );
  const named = (ports: any[]) => ports.map(({ name, protocol }) => ({ name, protocol }));
  const { type, clusterIP, ports } = service.spec;
  return {
    service: { labels: service.metadata.labels, type, clusterIP, ports: named(ports), port: ports[0].port },
    subsets: endpoints.subsets.map((one: any) => [one.addresses.length, named(one.ports)]),
    slice: {
      service: slice.metadata.labels['kubernetes.io/service-name'],
      addressType: slice.addressType,
      ready: slice.endpoints.map(({ conditions }: any) => conditions.ready),
      ports: named(slice.ports),
    },
    range: objects['ServiceCIDR /kubernetes'].spec,
  };
}
