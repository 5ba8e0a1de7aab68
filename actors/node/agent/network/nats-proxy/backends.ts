// Lists the pods and ports that serve a Service's NATS subject on this node: the ready local endpoints of a Service
// that enables a subject. Pure.
import {
  type Endpoint,
  type EndpointSlice,
  isReadyAndNotTerminating,
} from '../../../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';
import {
  type SubjectProtocol,
  subjectPort,
  subjectProtocolOf,
} from '../../../../../schemas/service/subject.ts';

export interface SubjectBackend {
  readonly protocol: SubjectProtocol;
  readonly uid: string;
  readonly pod: string;
  readonly host: string;
  readonly port: number;
}

export function subjectBackendsOn(
  node: string,
  service: Service | undefined,
  slices: readonly EndpointSlice[],
): SubjectBackend[] {
  const port = service && subjectPort(service);
  const protocol = service && subjectProtocolOf(service);
  if (!port || !protocol || service.metadata.deletionTimestamp) return [];
  return slices.flatMap(({ endpoints, ports = [] }) => {
    const number = ports.find((one) => (one.name ?? '') === (port.name ?? ''))?.port;
    if (number === undefined) return [];
    return endpoints.filter(isServing).flatMap(({ addresses, nodeName, targetRef }) => {
      const isLocal = nodeName === node && targetRef?.kind === 'Pod';
      if (!isLocal || !targetRef.uid || !targetRef.name) return [];
      return [{ protocol, uid: targetRef.uid, pod: targetRef.name, host: addresses[0]!, port: number }];
    });
  });
}

/** Requests are not retried, so pods that are only ready because of `publishNotReadyAddresses` get none. */
function isServing(endpoint: Endpoint): boolean {
  return isReadyAndNotTerminating(endpoint) && endpoint.conditions?.serving !== false;
}
