// Validates a pod's sysctls. Only Kubernetes' safe set is allowed, because those are namespaced and cannot affect other
// pods. Pure.
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import type { PodFailure } from './events.ts';

const SAFE = new Set([
  'kernel.shm_rmid_forced',
  'net.ipv4.ip_local_port_range',
  'net.ipv4.ip_local_reserved_ports',
  'net.ipv4.ip_unprivileged_port_start',
  'net.ipv4.ping_group_range',
  'net.ipv4.tcp_fin_timeout',
  'net.ipv4.tcp_keepalive_intvl',
  'net.ipv4.tcp_keepalive_probes',
  'net.ipv4.tcp_keepalive_time',
  'net.ipv4.tcp_rmem',
  'net.ipv4.tcp_syncookies',
  'net.ipv4.tcp_wmem',
]);

/** The pod's sysctls by name, with slash separators converted to dots. */
export function sysctlsOf(spec: PodSpec): Record<string, string> {
  const entries = spec.securityContext?.sysctls ?? [];
  return Object.fromEntries(entries.map(({ name, value }) => [toDotNotation(name), value]));
}

/** Returns kubelet's rejection if the pod sets a forbidden sysctl. */
export function forbiddenSysctl(spec: PodSpec): PodFailure | undefined {
  const rejection = Object.keys(sysctlsOf(spec))
    .map((name) => sysctlError(name, spec))
    .find((problem) => problem !== undefined);
  if (rejection === undefined) return undefined;
  return { reason: 'SysctlForbidden', message: `Pod was rejected: forbidden sysctl: ${rejection}` };
}

function sysctlError(name: string, { hostNetwork, hostIPC }: PodSpec): string | undefined {
  if (!SAFE.has(name)) return `"${name}" not allowlisted`;
  if (hostNetwork && name.startsWith('net.')) return `"${name}" not allowed with host net enabled`;
  if (hostIPC && name.startsWith('kernel.shm')) return `"${name}" not allowed with host ipc enabled`;
  return undefined;
}

/** If the first separator is a slash, slashes are the separators and dots are part of the components. */
function toDotNotation(name: string): string {
  const slash = name.indexOf('/');
  const dot = name.indexOf('.');
  if (slash < 0 || (dot >= 0 && dot < slash)) return name;
  return name.replace(/[./]/g, (sign) => (sign === '/' ? '.' : '/'));
}
