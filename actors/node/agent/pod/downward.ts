// The Downward API: formats a pod's fields and container resources for environment variables and files, with
// Kubernetes' rules and messages. Pure.
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { formatBytes, nanosOf } from '../../../../schemas/quantity.ts';
import type { NodeCapacity } from '../resources/reservations.ts';

/** Downward API values that come from the node rather than the pod object. */
export interface DownwardContext {
  readonly node: string;
  readonly hostIP: string;
  readonly podIPs: readonly string[];
  readonly allocatable: NodeCapacity;
}

/** A pod on the host network has the node's address. */
export function downwardContextOf(
  { node, hostIP, allocatable }: Omit<DownwardContext, 'podIPs'>,
  pod: Pod,
  ips: readonly string[],
): DownwardContext {
  return { node, hostIP, allocatable, podIPs: pod.spec?.hostNetwork ? [hostIP] : ips };
}

export interface ResourceSelector {
  readonly resource: string;
  readonly containerName?: string;
  readonly divisor?: string;
}

const SUBSCRIPT = /^metadata\.(labels|annotations)\['([^']+)'\]$/;

/** The value of a field: empty if it is not set, and undefined for an unsupported path. */
export function fieldText(path: string, pod: Pod, context: DownwardContext): string | undefined {
  const { metadata, spec } = pod;
  const [, list, key] = SUBSCRIPT.exec(path) ?? [];
  if (list !== undefined) return metadata[list as 'labels' | 'annotations']?.[key!] ?? '';
  switch (path) {
    case 'metadata.name':
      return metadata.name;
    case 'metadata.namespace':
      return metadata.namespace ?? 'default';
    case 'metadata.uid':
      return metadata.uid ?? '';
    case 'metadata.labels':
      return formatPairs(metadata.labels);
    case 'metadata.annotations':
      return formatPairs(metadata.annotations);
    case 'spec.nodeName':
      return context.node;
    case 'spec.serviceAccountName':
      return spec?.serviceAccountName ?? '';
    case 'status.hostIP':
    case 'status.hostIPs':
      return context.hostIP;
    case 'status.podIP':
      return context.podIPs[0] ?? '';
    case 'status.podIPs':
      return context.podIPs.join(',');
    default:
      return undefined;
  }
}

function formatPairs(map: Readonly<Record<string, string>> = {}): string {
  const sorted = Object.entries(map).sort(([left], [right]) => (left < right ? -1 : 1));
  return sorted.map(([key, value]) => `${key}=${JSON.stringify(value)}`).join('\n');
}

/**
 * A container's resource amount in units of the divisor, rounded up. An unset limit defaults to the pod's limit, and
 * then to the node's allocatable resources. Throws a RangeError for an unknown container or resource.
 */
export function resourceText(
  { resource, containerName, divisor }: ResourceSelector,
  pod: Pod,
  own: Container | undefined,
  allocatable: NodeCapacity,
): string {
  const { containers = [], initContainers = [] } = pod.spec ?? {};
  const container = containerName
    ? [...containers, ...initContainers].find(({ name }) => name === containerName)
    : own;
  if (!container) throw new RangeError(`container ${containerName} not found`);
  const [list, name] = [resource.slice(0, resource.indexOf('.')), resource.slice(resource.indexOf('.') + 1)];
  if (list !== 'limits' && list !== 'requests')
    throw new RangeError(`unsupported container resource : ${resource}`);
  const given = container.resources?.[list]?.[name];
  const defaults =
    list === 'limits' ? [pod.spec?.resources?.limits?.[name], nodeAmountOf(name, allocatable)] : [];
  const amount = [given, ...defaults].find((one) => one !== undefined && nanosOf(one) > 0n) ?? '0';
  const unit = divisor !== undefined && nanosOf(divisor) > 0n ? nanosOf(divisor) : nanosOf('1');
  return String((nanosOf(amount) + unit - 1n) / unit);
}

function nodeAmountOf(name: string, { cpuMillis, memoryBytes }: NodeCapacity): string | undefined {
  if (name === 'cpu') return `${cpuMillis}m`;
  return name === 'memory' ? formatBytes(memoryBytes) : undefined;
}
