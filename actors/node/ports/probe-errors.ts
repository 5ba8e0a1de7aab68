// Error messages of failed probes. They match kubelet's, so that users can search for them. Pure; shared by the real
// and the in-memory prober.
import type { GrpcQuestion, HttpQuestion, Place } from './prober.ts';

/** `10.0.0.1:80`, `[fd00::1]:80`. */
export function addressOf({ host, port }: Pick<Place, 'host' | 'port'>): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

export function urlOf({ scheme, path, ...place }: HttpQuestion): string {
  return `${scheme.toLowerCase()}://${addressOf(place)}${path}`;
}

const CONNECT_WORDS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connect: connection refused',
  EHOSTUNREACH: 'connect: no route to host',
  ENETUNREACH: 'connect: network is unreachable',
  ETIMEDOUT: 'i/o timeout',
};

/** The message for a failed connection. `code` is the system error code. */
export function dialFailure(place: Place, code: string | undefined, message: string): string {
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') return `dial tcp: lookup ${place.host}: no such host`;
  return `dial tcp ${addressOf(place)}: ${CONNECT_WORDS[code ?? ''] ?? message}`;
}

export function httpFailure(question: HttpQuestion, why: string): string {
  return `Get "${urlOf(question)}": ${why}`;
}

export const HTTP_TIMEOUT = 'context deadline exceeded (Client.Timeout exceeded while awaiting headers)';

export const GRPC_FAILURES = {
  unimplemented: 'error: this server does not implement the grpc health protocol (grpc.health.v1.Health)',
  unreachable: (question: GrpcQuestion, why: string) =>
    `error: failed to connect service at "${addressOf(question)}": ${why}`,
  late: ({ timeoutMs }: GrpcQuestion) => `timeout: health rpc did not complete within ${timeoutMs / 1_000}s`,
  other: (why: string) => `error: health rpc probe failed: ${why}`,
} as const;
