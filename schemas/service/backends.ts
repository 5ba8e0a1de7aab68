// The ready backends of one port of a Service, for requests that the control plane sends to it.
import { TroupeError } from '../errors.ts';
import type { Endpoints } from './endpoints.ts';
import type { Service } from './kind.ts';

export interface Backend {
  readonly host: string;
  readonly port: number;
  /** The pod with this address, in the Service's namespace. */
  readonly pod?: string;
}

/**
 * `port` is a number, a name, or empty for the unnamed port. Returns at least one backend.
 * Errors: `UNAVAILABLE`, with the reason of an APIService condition in `details.reason`.
 */
export function backendsOf(
  { metadata: { name }, spec }: Service,
  endpoints: Endpoints | undefined,
  port: number | string,
): Backend[] {
  if (spec?.type === 'ExternalName') return [{ host: spec.externalName!, port: Number(port) }];
  const served = spec?.ports?.find(
    (one) => one.protocol === 'TCP' && (one.port === port || (one.name ?? '') === port),
  );
  if (!served)
    throw noBackend(
      'ServicePortError',
      `no service port ${JSON.stringify(port)} found for service "${name}"`,
    );
  const backends = (endpoints?.subsets ?? []).flatMap(({ addresses = [], ports = [] }) => {
    const target = ports.find((one) => (one.name ?? '') === (served.name ?? ''));
    if (!target) return [];
    return addresses.map(({ ip, targetRef }) => ({
      host: ip,
      port: target.port,
      pod: targetRef?.kind === 'Pod' ? targetRef.name : undefined,
    }));
  });
  if (backends.length === 0) throw noEndpoints(name);
  return backends;
}

export function noEndpoints(service: string): TroupeError {
  return noBackend('MissingEndpoints', `no endpoints available for service "${service}"`);
}

export function noBackend(reason: string, message: string): TroupeError {
  return new TroupeError('UNAVAILABLE', message, { details: { reason } });
}
