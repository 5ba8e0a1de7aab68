// Parses the port mappings and listen addresses of `troupe port-forward`. Pure.
import type { Pod } from '../../schemas/pod/kind.ts';
import { UsageError } from '../errors.ts';

export interface PortPair {
  /** 0 means any free port. */
  readonly local: number;
  readonly remote: number;
}

/** Parses `8080:80`, `80`, `:80` and `0:80`. The remote port can also be the name of a container port. */
export function parsePortPairs(specs: readonly string[], pod: Pod): PortPair[] {
  return specs.map((spec) => {
    const [first = '', second, ...more] = spec.split(':');
    if (more.length > 0) throw new UsageError(`invalid port format '${spec}'`);
    const remote = parseRemotePort(second ?? first, pod);
    const local = second === undefined ? remote : parseLocalPort(first);
    return { local, remote };
  });
}

function parseLocalPort(text: string): number {
  const port = text === '' ? 0 : Number(text);
  if (Number.isInteger(port) && port >= 0 && port <= 65_535) return port;
  throw new UsageError(`error parsing local port '${text}': must be between 0 and 65535`);
}

function parseRemotePort(text: string, pod: Pod): number {
  if (/^\d+$/.test(text)) {
    const port = Number(text);
    if (port === 0) throw new UsageError('remote port must be > 0');
    if (port <= 65_535) return port;
    throw new UsageError(`error parsing remote port '${text}': must be between 1 and 65535`);
  }
  const ports = (pod.spec?.containers ?? []).flatMap((container) => container.ports ?? []);
  const named = ports.find(({ name }) => name !== undefined && name === text);
  if (named) return named.containerPort;
  throw new UsageError(`Pod '${pod.metadata.name}' does not have a named port '${text}'`);
}

/** Expands `localhost` to the IPv4 and IPv6 loopback addresses. */
export function parseListenAddresses(given: readonly string[]): string[] {
  const words = given.flatMap((text) => text.split(',')).map((word) => word.trim());
  return [...new Set(words.flatMap((word) => (word === 'localhost' ? ['127.0.0.1', '::1'] : [word])))];
}
