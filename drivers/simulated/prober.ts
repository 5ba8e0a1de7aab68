// The simulated Prober adapter. The script of a container's image decides the response, and a container without a
// script passes every probe. It passes the same conformance spec as the real adapter. `way` is the protocol of a probe.

import {
  dialFailure,
  GRPC_FAILURES,
  HTTP_TIMEOUT,
  httpFailure,
} from '../../actors/node/ports/probe-errors.ts';
import {
  type GrpcProbeRequest,
  type HttpProbeRequest,
  MAX_PROBE_BODY_BYTES,
  MAX_PROBE_REDIRECTS,
  type ProbeDestination,
  type Prober,
} from '../../actors/node/ports/prober.ts';
import type { Clock } from '../../messaging/ports.ts';
import type { SimulatedContainer } from './runtime-container.ts';
import type { SimulatedProbeRequest, SimulatedProbeResponse } from './runtime-images.ts';

/** Returns the running containers at an address. */
export type Listeners = (host: string) => readonly SimulatedContainer[];

/** A response, `late` for a timeout, or undefined for a refused connection. */
type ProbeOutcome = SimulatedProbeResponse | 'late' | undefined;

export function simulatedProber(clock: Clock, listeners: Listeners): Prober {
  const send = async (
    { host, timeoutMs }: ProbeDestination,
    probe: SimulatedProbeRequest,
  ): Promise<ProbeOutcome> => {
    const response = firstResponse(listeners(host), probe);
    const takesMs = response?.takesMs ?? 0;
    if (takesMs > 0) await clock.sleep(Math.min(takesMs, timeoutMs));
    return takesMs >= timeoutMs ? 'late' : response;
  };
  return {
    async http(probe) {
      let current = probe;
      for (let hops = 0; ; hops += 1) {
        const { port, path, scheme, headers } = current;
        const response = await send(current, { way: 'http', port, path, scheme, headers });
        if (response === 'late') return { failure: httpFailure(current, HTTP_TIMEOUT) };
        if (!response) return { failure: httpFailure(current, dialFailure(current, 'ECONNREFUSED', '')) };
        const { status = 200, body = '', location } = response;
        if (location === undefined) return { status, body: body.slice(0, MAX_PROBE_BODY_BYTES) };
        if (hops >= MAX_PROBE_REDIRECTS)
          return { failure: httpFailure(current, 'stopped after 10 redirects') };
        current = { ...current, path: location } satisfies HttpProbeRequest;
      }
    },
    async tcp(target) {
      const response = await send(target, { way: 'tcp', port: target.port });
      if (response === 'late') return { failure: dialFailure(target, 'ETIMEDOUT', '') };
      return response ? undefined : { failure: dialFailure(target, 'ECONNREFUSED', '') };
    },
    async grpc(probe: GrpcProbeRequest) {
      const { port, service } = probe;
      const response = await send(probe, { way: 'grpc', port, service });
      if (response === 'late') return { failure: GRPC_FAILURES.late(probe) };
      if (!response) {
        const reason = dialFailure(probe, 'ECONNREFUSED', '');
        return { failure: GRPC_FAILURES.unreachable(probe, reason) };
      }
      return { serving: response.serving ?? 'SERVING' };
    },
  };
}

/** Returns the response of the first container that listens on the port. */
function firstResponse(
  containers: readonly SimulatedContainer[],
  probe: SimulatedProbeRequest,
): SimulatedProbeResponse | undefined {
  for (const { definition } of containers) {
    const response = definition.run.serve ? definition.run.serve(probe) : {};
    if (response) return response;
  }
  return undefined;
}
