// Error messages of failed probes. They match kubelet's, so that users can search for them. Pure; shared by the real
// and the in-memory prober.
import type { GrpcProbeRequest, HttpProbeRequest, ProbeDestination } from './prober.ts';

/** `10.0.0.1:80`, `[fd00::1]:80`. */
export function formatHostPort({ host, port }: Pick<ProbeDestination, 'host' | 'port'>): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

export function probeUrlOf({ scheme, path, ...endpoint }: HttpProbeRequest): string {
  return `${scheme.toLowerCase()}://${formatHostPort(endpoint)}${path}`;
}

const CONNECT_ERRORS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connect: connection refused',
  EHOSTUNREACH: 'connect: no route to host',
  ENETUNREACH: 'connect: network is unreachable',
  ETIMEDOUT: 'i/o timeout',
};

/** The message for a failed connection. `code` is the system error code. */
export function dialFailure(endpoint: ProbeDestination, code: string | undefined, message: string): string {
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') return `dial tcp: lookup ${endpoint.host}: no such host`;
  return `dial tcp ${formatHostPort(endpoint)}: ${CONNECT_ERRORS[code ?? ''] ?? message}`;
}

export function httpFailure(request: HttpProbeRequest, reason: string): string {
  return `Get "${probeUrlOf(request)}": ${reason}`;
}

export const HTTP_TIMEOUT = 'context deadline exceeded (Client.Timeout exceeded while awaiting headers)';

export const GRPC_FAILURES = {
  unimplemented: 'error: this server does not implement the grpc health protocol (grpc.health.v1.Health)',
  unreachable: (request: GrpcProbeRequest, reason: string) =>
    `error: failed to connect service at "${formatHostPort(request)}": ${reason}`,
  late: ({ timeoutMs }: GrpcProbeRequest) =>
    `timeout: health rpc did not complete within ${timeoutMs / 1_000}s`,
  other: (reason: string) => `error: health rpc probe failed: ${reason}`,
} as const;
