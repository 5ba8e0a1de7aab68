// The columns of Services, Endpoints and EndpointSlices, as kubectl prints them.
import type { EndpointSlice } from '../service/endpoint-slice.ts';
import type { Endpoints } from '../service/endpoints.ts';
import type { Service } from '../service/kind.ts';

const NONE = '<none>';
const UNSET = '<unset>';
/** The maximum number of addresses in a cell. */
const MAX_SHOWN = 3;
/** Load balancer addresses are truncated to this width, except with `-o wide`. */
const MAX_INGRESS_WIDTH = 16;

export function externalIpsText({ spec = {}, status }: Service, isWide = false): string {
  const { type, externalName, externalIPs = [] } = spec;
  if (type === 'ExternalName') return externalName || NONE;
  if (type === 'LoadBalancer') {
    const given = status?.loadBalancer?.ingress?.map(({ ip, hostname }) => ip || hostname || '') ?? [];
    const text = [...new Set(given)].filter(Boolean).sort().join(',');
    const short =
      isWide || text.length <= MAX_INGRESS_WIDTH ? text : `${text.slice(0, MAX_INGRESS_WIDTH - 3)}...`;
    return [short, ...externalIPs].filter(Boolean).join(',') || '<pending>';
  }
  return externalIPs.join(',') || NONE;
}

export function clusterIpOf({ spec }: Service): string {
  return spec?.clusterIP || NONE;
}

export function servicePortsText({ spec }: Service): string {
  const ports = (spec?.ports ?? []).map(({ port, nodePort, protocol = 'TCP' }) =>
    nodePort ? `${port}:${nodePort}/${protocol}` : `${port}/${protocol}`,
  );
  return ports.join(',') || NONE;
}

export function serviceSelectorText({ spec }: Service): string {
  const pairs = Object.entries(spec?.selector ?? {}).sort(([left], [right]) => (left < right ? -1 : 1));
  return pairs.map(([name, value]) => `${name}=${value}`).join(',') || NONE;
}

/** The ready addresses, such as `10.0.0.1:80,10.0.0.2:80`. */
export function endpointsText({ subsets = [] }: Endpoints): string {
  const all = subsets.flatMap(({ addresses = [], ports = [] }) => {
    if (ports.length === 0) return addresses.map(({ ip }) => ip);
    return ports.flatMap((one) => addresses.map(({ ip }) => joinHostPort(ip, one.port)));
  });
  return truncatedList(all) || NONE;
}

/** The ready addresses for the named port, from all EndpointSlices of a Service. */
export function sliceText(slices: readonly EndpointSlice[], port: string): string {
  if (slices.length === 0) return NONE;
  const all = slices.flatMap(({ endpoints, ports = [] }) => {
    const ready = endpoints.filter(({ conditions }) => conditions?.ready !== false);
    if (ports.length === 0) return ready.map(({ addresses }) => addresses[0]!);
    const shown = ports.filter((one) => (one.name ?? '') === port && one.port !== undefined);
    return shown.flatMap((one) => ready.map(({ addresses }) => joinHostPort(addresses[0]!, one.port!)));
  });
  return truncatedList(all);
}

export function slicePorts({ ports = [] }: EndpointSlice): string {
  return truncatedList(ports.map(({ port }) => (port === undefined ? '*' : String(port)))) || UNSET;
}

export function sliceAddresses({ endpoints }: EndpointSlice): string {
  return truncatedList(endpoints.flatMap(({ addresses }) => addresses)) || UNSET;
}

function truncatedList(all: readonly string[]): string {
  const shown = all.slice(0, MAX_SHOWN).join(',');
  return all.length > MAX_SHOWN ? `${shown} + ${all.length - MAX_SHOWN} more...` : shown;
}

function joinHostPort(ip: string, port: number): string {
  return ip.includes(':') ? `[${ip}]:${port}` : `${ip}:${port}`;
}
