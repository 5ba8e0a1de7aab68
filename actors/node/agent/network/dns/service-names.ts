// The names of one Service, from the Service and its EndpointSlices, by the Kubernetes DNS specification 1.1.0. Pure.
import { isHeadless } from '../../../../../schemas/service/defaults.ts';
import type { Endpoint, EndpointSlice } from '../../../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';

export interface NamedPort {
  readonly name: string;
  /** `tcp`, `udp` or `sctp`. */
  readonly protocol: string;
  readonly port: number;
  /** Names of the endpoints that have it; undefined: it is the Service's own. */
  readonly hosts?: readonly string[];
}

export interface ServiceNames {
  /** Addresses of the name itself: that of the Service, or those of its endpoints. IPv6 where a user wrote them. */
  readonly addresses: readonly string[];
  /** What an ExternalName is another name for. */
  readonly external?: string;
  /** Addresses of endpoints by their names below the Service. */
  readonly hosts: ReadonlyMap<string, readonly string[]>;
  /** Those with a name. */
  readonly ports: readonly NamedPort[];
  /** Names below the Service, by the address whose name they are; '' is the Service itself. */
  readonly reverse: ReadonlyMap<string, readonly string[]>;
}

/** Undefined for a Service that has no name now: without an address, or headless and without endpoints. */
export function namesOf(
  service: Service | undefined,
  slices: readonly EndpointSlice[],
): ServiceNames | undefined {
  const spec = service?.spec;
  if (!spec) return undefined;
  if (spec.type === 'ExternalName') {
    const external = spec.externalName?.replace(/\.$/, '');
    return external && isName(external)
      ? { addresses: [], external, hosts: new Map(), ports: [], reverse: new Map() }
      : undefined;
  }
  const hosts = new Map<string, string[]>();
  const ports = new Map<string, { name: string; protocol: string; port: number; hosts: string[] }>();
  for (const { addressType, endpoints, ports: slicePorts = [] } of slices) {
    if (addressType === 'FQDN') continue;
    for (const endpoint of endpoints) {
      const [address] = endpoint.addresses;
      if (!address || !isNamed(endpoint, spec.publishNotReadyAddresses)) continue;
      const host = endpoint.hostname || address.replace(/[.:]/g, '-');
      add(hosts, host, address);
      for (const { name = '', port, protocol = 'TCP' } of slicePorts) {
        if (name === '' || port === undefined) continue;
        const key = `${name}/${protocol}/${port}`;
        const known = ports.get(key) ?? { name, protocol: protocol.toLowerCase(), port, hosts: [] };
        if (!known.hosts.includes(host)) known.hosts.push(host);
        ports.set(key, known);
      }
    }
  }
  if (isHeadless(spec)) {
    if (hosts.size === 0) return undefined;
    const reverse = new Map<string, string[]>();
    for (const [host, addresses] of hosts) for (const address of addresses) add(reverse, address, host);
    return { addresses: [...reverse.keys()], hosts, ports: [...ports.values()], reverse };
  }
  const address = spec.clusterIP;
  if (!address || address.includes(':')) return undefined;
  const own = (spec.ports ?? []).flatMap(({ name = '', port, protocol = 'TCP' }) =>
    name === '' ? [] : [{ name, port, protocol: protocol.toLowerCase() }],
  );
  return { addresses: [address], hosts, ports: own, reverse: new Map([[address, ['']]]) };
}

/** Kubernetes takes longer labels here than there can be in DNS. */
function isName(text: string): boolean {
  return text.length <= 253 && text.split('.').every(({ length }) => length > 0 && length <= 63);
}

function isNamed({ conditions }: Endpoint, isUnreadyToo: boolean | undefined): boolean {
  return isUnreadyToo === true || conditions?.ready !== false;
}

function add(map: Map<string, string[]>, key: string, value: string): void {
  const values = map.get(key);
  if (!values) map.set(key, [value]);
  else if (!values.includes(value)) values.push(value);
}
