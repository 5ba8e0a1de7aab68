// Lists the pods and ports that serve a Service's NATS subject on this node: the ready local endpoints of a Service
// that enables a subject. Pure.
import {
  type Endpoint,
  type EndpointSlice,
  isStaying,
} from '../../../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';
import { type SubjectWay, subjectPort, subjectWay } from '../../../../../schemas/service/subject.ts';

export interface Served {
  readonly way: SubjectWay;
  readonly uid: string;
  readonly pod: string;
  readonly host: string;
  readonly port: number;
}

export function servedOn(
  node: string,
  service: Service | undefined,
  slices: readonly EndpointSlice[],
): Served[] {
  const port = service && subjectPort(service);
  const way = service && subjectWay(service);
  if (!port || !way || service.metadata.deletionTimestamp) return [];
  return slices.flatMap(({ endpoints, ports = [] }) => {
    const number = ports.find((one) => (one.name ?? '') === (port.name ?? ''))?.port;
    if (number === undefined) return [];
    return endpoints.filter(isAnswering).flatMap(({ addresses, nodeName, targetRef }) => {
      const isHere = nodeName === node && targetRef?.kind === 'Pod';
      if (!isHere || !targetRef.uid || !targetRef.name) return [];
      return [{ way, uid: targetRef.uid, pod: targetRef.name, host: addresses[0]!, port: number }];
    });
  });
}

/** Requests are not retried, so pods that are only ready because of `publishNotReadyAddresses` get none. */
function isAnswering(endpoint: Endpoint): boolean {
  return isStaying(endpoint) && endpoint.conditions?.serving !== false;
}
