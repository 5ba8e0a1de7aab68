// A node's view of Services and EndpointSlices, filled by the spec.

import { ServiceTable } from '../../actors/node/agent/network/services/table.ts';
import type { ServiceView } from '../../actors/node/ports/services.ts';
import type { KubeObject } from '../../schemas/object.ts';

export class FakeServiceView {
  /** Number of Service lookups. */
  lookups = 0;
  private readonly table = new ServiceTable();
  private readonly listeners = new Set<(key: string) => void>();
  readonly view: { -readonly [key in keyof ServiceView]: ServiceView[key] } = {
    hasSynced: true as boolean,
    waitForSync: async () => {},
    keys: () => this.table.keys(),
    service: (key) => {
      this.lookups += 1;
      return this.table.service(key);
    },
    slices: (key) => this.table.slicesOf(key),
    onChange: (listener) => {
      this.listeners.add(listener);
      return () => this.listeners.delete(listener);
    },
  };

  /** Sets a Service, or deletes it if `spec` is undefined. `path` is `namespace/name`, or a name in `default`. */
  service(path: string, spec: object | undefined): void {
    const [name = '', namespace = 'default'] = path.split('/').reverse();
    const service = { apiVersion: 'v1', kind: 'Service', metadata: { name, namespace }, spec } as KubeObject;
    this.notify(spec ? this.table.set('services', service) : this.table.delete('services', service));
  }

  slice(slice: KubeObject): void {
    this.notify(this.table.set('endpointslices', slice));
  }

  /** Deletes a slice. */
  drop(name: string): void {
    this.notify(this.table.delete('endpointslices', sliceOf('', [], { name })));
  }

  private notify(keys: readonly string[]): void {
    for (const key of keys) for (const listener of this.listeners) listener(key);
  }
}

/** An EndpointSlice of a Service in the namespace `default`. An endpoint given as a string is a ready address. */
export function sliceOf(
  service: string,
  endpoints: readonly (string | object)[],
  more: { name?: string; ports?: readonly object[] } = {},
): KubeObject {
  const { name = `${service}-one`, ports = [] } = more;
  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name, namespace: 'default', labels: { 'kubernetes.io/service-name': service } },
    addressType: 'IPv4',
    endpoints: endpoints.map((one) => (typeof one === 'string' ? { addresses: [one] } : one)),
    ports,
  } as KubeObject;
}
