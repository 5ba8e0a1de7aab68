// Decides which requests show that a Service is available. Pure.
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import { type ObjectIndex, pathOf } from '../../engine/objects.ts';

interface Address {
  readonly host: string;
  readonly port: number;
}

export interface ServiceProbe extends Address {
  readonly name: string;
  readonly isHttp: boolean;
  /**
   * The kernel accepts connections for a frozen server. If the Service selects one, these are its other endpoints, one
   * of which must respond too.
   */
  readonly endpoints?: readonly Address[];
}

export function selectsPod({ metadata, spec }: Service, pod: Pod): boolean {
  return (
    pod.metadata.namespace === metadata.namespace &&
    Object.entries(spec?.selector ?? {}).every(([key, value]) => pod.metadata.labels?.[key] === value)
  );
}

/** For the first TCP port of a Service that has a selector and a cluster IP. */
export function probeOf(
  service: Service,
  objects: ObjectIndex,
  isFrozen: (pod: Pod) => boolean,
): ServiceProbe | undefined {
  const { clusterIP, selector, ports = [] } = service.spec!;
  const first = ports.find(({ protocol }) => protocol === 'TCP');
  if (!first || !selector || !clusterIP || clusterIP === 'None') return undefined;
  const { appProtocol, name = '', port } = first;
  const isHttp = appProtocol ? appProtocol === 'http' : /^http(-|$)/.test(name) || [80, 8080].includes(port);
  const probe = { name: pathOf(service), host: clusterIP, port, isHttp };
  const pods = objects.list('Pod').filter((pod) => selectsPod(service, pod));
  if (isHttp || !pods.some(isFrozen)) return probe;
  const running = pods.filter((pod) => !isFrozen(pod)).map(({ status }) => status?.podIP);
  return {
    ...probe,
    endpoints: routedEndpoints(probe.name, name, objects).filter(({ host }) => running.includes(host)),
  };
}

/** Connections go to the ready endpoints, and without any to those that serve while they terminate. */
function routedEndpoints(service: string, portName: string, objects: ObjectIndex): Address[] {
  const all = objects
    .list('EndpointSlice')
    .flatMap(({ metadata: { namespace, labels }, ports, endpoints }) => {
      const port = ports?.find(({ name }) => (name ?? '') === portName)?.port;
      if (!port || `${namespace}/${labels?.['kubernetes.io/service-name']}` !== service) return [];
      return (endpoints ?? []).map(({ addresses, conditions }) => ({
        host: addresses[0]!,
        port,
        ...conditions,
      }));
    });
  const ready = all.filter((one) => one.ready !== false);
  return ready.length > 0 ? ready : all.filter(({ serving }) => serving);
}
