// Generates a pod's /etc/hosts as Kubernetes does. Pure.
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { hostnameOf, qualifiedNameOf } from '../pod/hostname.ts';

const DEFAULT_ENTRIES = [
  '# Kubernetes-managed hosts file.',
  '127.0.0.1\tlocalhost',
  '::1\tlocalhost ip6-localhost ip6-loopback',
  'fe00::0\tip6-localnet',
  'fe00::0\tip6-mcastprefix',
  'fe00::1\tip6-allnodes',
  'fe00::2\tip6-allrouters',
];

export interface PodNetwork {
  readonly clusterDomain: string;
  readonly ips: readonly string[];
  /** The content of the computer's /etc/hosts, for pods on the host network. */
  readonly computer: string;
}

export function hostsText(pod: Pod, { clusterDomain, ips, computer }: PodNetwork): string {
  const { hostNetwork, hostAliases = [] } = pod.spec!;
  const base = hostNetwork
    ? `# Kubernetes-managed hosts file (host network).\n${computer}`
    : podEntries(pod, clusterDomain, ips);
  if (hostAliases.length === 0) return base;
  const aliases = hostAliases.map(({ ip, hostnames = [] }) => [ip, ...hostnames].join('\t'));
  return [`${base}\n# Entries added by HostAliases.`, ...aliases, ''].join('\n');
}

function podEntries(pod: Pod, clusterDomain: string, ips: readonly string[]): string {
  const hostname = hostnameOf(pod);
  const qualified = qualifiedNameOf(pod, clusterDomain);
  const names = qualified === undefined ? hostname : `${qualified}\t${hostname}`;
  return [...DEFAULT_ENTRIES, ...ips.map((ip) => `${ip}\t${names}`), ''].join('\n');
}
