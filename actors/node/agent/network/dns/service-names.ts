// Derives the DNS names of one Service from the Service and its EndpointSlices, following the Kubernetes DNS
// specification 1.1.0. Pure.
import { isHeadless } from '../../../../../schemas/service/defaults.ts';
import type { Endpoint, EndpointSlice } from '../../../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';
import type { ServiceView } from '../../../ports/services.ts';

export interface SrvPort {
  /** Empty for an unnamed port. */
  readonly name: string;
  /** `tcp`, `udp` or `sctp`. */
  readonly protocol: string;
  readonly port: number;
  /** Hostnames of the endpoints that serve this port. Undefined if the port is on the cluster IP. */
  readonly hosts?: readonly string[];
}

export interface ServiceNames {
  /** The cluster IP, or the endpoint addresses of a headless Service. User-written endpoints can be IPv6. */
  readonly addresses: readonly string[];
  /** The CNAME target of an ExternalName Service. */
  readonly external?: string;
  /** Endpoint addresses by hostname. */
  readonly hosts: ReadonlyMap<string, readonly string[]>;
  /** The ports of the cluster IP. Undefined for a headless Service. */
  readonly servicePorts?: readonly SrvPort[];
  readonly endpointPorts: readonly SrvPort[];
  /** Hostnames by address, for PTR records. '' stands for the Service itself. */
  readonly reverse: ReadonlyMap<string, readonly string[]>;
}

/** The names of all Services, by `namespace/name`. */
export interface NamesView extends Pick<ServiceView, 'hasSynced' | 'keys' | 'onChange'> {
  names(key: string): ServiceNames | undefined;
}

export function namesViewOf(services: Omit<ServiceView, 'waitForSync'>): NamesView {
  return {
    get hasSynced() {
      return services.hasSynced;
    },
    keys: () => services.keys(),
    names: (key) => serviceNamesOf(services.service(key), services.slices(key)),
    onChange: (listener) => services.onChange(listener),
  };
}

/** Returns undefined if the Service has no DNS records: it has no cluster IP, or is headless without endpoints. */
function serviceNamesOf(
  service: Service | undefined,
  slices: readonly EndpointSlice[],
): ServiceNames | undefined {
  const spec = service?.spec;
  if (!spec) return undefined;
  if (spec.type === 'ExternalName') {
    const external = spec.externalName?.replace(/\.$/, '');
    return external && fitsDnsLimits(external)
      ? { addresses: [], external, hosts: new Map(), endpointPorts: [], reverse: new Map() }
      : undefined;
  }
  const hosts = new Map<string, string[]>();
  const ports = new Map<string, { name: string; protocol: string; port: number; hosts: Set<string> }>();
  for (const { addressType, endpoints, ports: slicePorts = [] } of slices) {
    if (addressType === 'FQDN') continue;
    for (const endpoint of endpoints) {
      const [address] = endpoint.addresses;
      if (!address || !isPublished(endpoint, spec.publishNotReadyAddresses)) continue;
      const host = endpoint.hostname || address.replace(/[.:]/g, '-');
      add(hosts, host, address);
      for (const { name = '', port, protocol = 'TCP' } of slicePorts) {
        if (port === undefined) continue;
        const key = `${name}/${protocol}/${port}`;
        const known = ports.get(key) ?? {
          name,
          protocol: protocol.toLowerCase(),
          port,
          hosts: new Set<string>(),
        };
        known.hosts.add(host);
        ports.set(key, known);
      }
    }
  }
  const endpointPorts = [...ports.values()].map((port) => ({ ...port, hosts: [...port.hosts] }));
  if (isHeadless(spec)) {
    if (hosts.size === 0) return undefined;
    const reverse = new Map<string, string[]>();
    for (const [host, addresses] of hosts) for (const address of addresses) add(reverse, address, host);
    return { addresses: [...reverse.keys()], hosts, endpointPorts, reverse };
  }
  const address = spec.clusterIP;
  if (!address || address.includes(':')) return undefined;
  const servicePorts = (spec.ports ?? []).map(({ name = '', port, protocol = 'TCP' }) => ({
    name,
    port,
    protocol: protocol.toLowerCase(),
  }));
  return { addresses: [address], hosts, servicePorts, endpointPorts, reverse: new Map([[address, ['']]]) };
}

/** Checks DNS length limits, because Kubernetes accepts longer labels in an external name than DNS allows. */
function fitsDnsLimits(text: string): boolean {
  return text.length <= 253 && text.split('.').every(({ length }) => length > 0 && length <= 63);
}

function isPublished({ conditions }: Endpoint, publishNotReady: boolean | undefined): boolean {
  return publishNotReady === true || conditions?.ready !== false;
}

function add(map: Map<string, string[]>, key: string, value: string): void {
  const values = map.get(key);
  if (!values) map.set(key, [value]);
  else if (!values.includes(value)) values.push(value);
}
