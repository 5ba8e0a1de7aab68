// An in-memory index of Services and their EndpointSlices by Service key, updated incrementally. Pure.
import { keyOf } from '../../../../../messaging/identity.ts';
import type { KubeObject } from '../../../../../schemas/object.ts';
import { type EndpointSlice, SERVICE_NAME } from '../../../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';

export type ServicePlural = 'services' | 'endpointslices';
export const PLURALS: readonly ServicePlural[] = ['services', 'endpointslices'];

export class ServiceTable {
  /** By object key. */
  private readonly objects = new Map<string, KubeObject>();
  private readonly services = new Map<string, Service>();
  private readonly slices = new Map<string, Map<string, EndpointSlice>>();

  *keys(): Iterable<string> {
    yield* this.services.keys();
    for (const key of this.slices.keys()) if (!this.services.has(key)) yield key;
  }

  service(key: string): Service | undefined {
    return this.services.get(key);
  }

  slicesOf(key: string): readonly EndpointSlice[] {
    return [...(this.slices.get(key)?.values() ?? [])];
  }

  all(plural: ServicePlural): KubeObject[] {
    return [...this.objects].filter(([key]) => key.startsWith(`${plural}.`)).map(([, object]) => object);
  }

  /** Returns the keys of the Services that changed. */
  set(plural: ServicePlural, object: KubeObject): string[] {
    const key = objectKey(plural, object);
    const before = this.objects.get(key);
    if (before && isSame(before, object)) return [];
    const touched = before ? this.remove(plural, key, before) : [];
    this.objects.set(key, object);
    const service = serviceOf(plural, object);
    if (service === undefined) return touched;
    if (plural === 'services') this.services.set(service, object);
    else {
      const serviceSlices = this.slices.get(service) ?? new Map<string, EndpointSlice>();
      this.slices.set(service, serviceSlices.set(key, object as EndpointSlice));
    }
    return [...new Set([...touched, service])];
  }

  delete(plural: ServicePlural, object: KubeObject): string[] {
    const key = objectKey(plural, object);
    const before = this.objects.get(key);
    return before ? this.remove(plural, key, before) : [];
  }

  private remove(plural: ServicePlural, key: string, before: KubeObject): string[] {
    this.objects.delete(key);
    const service = serviceOf(plural, before);
    if (service === undefined) return [];
    if (plural === 'services') this.services.delete(service);
    else {
      const serviceSlices = this.slices.get(service);
      serviceSlices?.delete(key);
      if (serviceSlices?.size === 0) this.slices.delete(service);
    }
    return [service];
  }
}

export function objectKey(plural: ServicePlural, { metadata }: KubeObject): string {
  return keyOf({ plural, namespace: metadata.namespace ?? 'default', name: metadata.name });
}

/** Returns undefined for a slice without a Service label. */
function serviceOf(plural: ServicePlural, { metadata }: KubeObject): string | undefined {
  const name = plural === 'services' ? metadata.name : metadata.labels?.[SERVICE_NAME];
  return name ? `${metadata.namespace ?? 'default'}/${name}` : undefined;
}

function isSame({ metadata: before }: KubeObject, { metadata: now }: KubeObject): boolean {
  const { uid, resourceVersion } = now;
  return resourceVersion !== undefined && before.resourceVersion === resourceVersion && before.uid === uid;
}
