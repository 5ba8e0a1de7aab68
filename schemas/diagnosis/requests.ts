// Follows a request from an Ingress to a port of a Service, through the NetworkPolicies, to the port of each pod.
// `troupe why` and `troupe sim check` share it. Pure.
import type { NetworkPolicy } from '../network-policy.ts';
import type { Pod } from '../pod/kind.ts';
import type { Ingress } from '../service/ingress.ts';
import type { Service } from '../service/kind.ts';
import { type ClusterObjects, indexedBy, neighbors } from './cause.ts';
import { blockingPolicies, type Destination, type Peer, peerOf, rulesOf } from './policies.ts';

export type ServicePort = NonNullable<NonNullable<Service['spec']>['ports']>[number];

const CONTROLLER_IMAGE = /ingress|traefik|envoy|kong|apisix|haproxy|skipper|caddy/;

export const declaredPorts = ({ spec }: Pod) =>
  [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])].flatMap(({ ports = [] }) => ports);

export interface Backend {
  readonly name: string;
  readonly port?: number | string;
  /** The field that names the Service, and the one that names its port. */
  readonly path: string;
  readonly portPath: string;
}

/** The Services that an Ingress sends to. With the port `use-annotation`, the name is that of an action. */
export function backendsOf({ spec }: Ingress): Backend[] {
  const all = [
    { backend: spec?.defaultBackend, path: 'spec.defaultBackend' },
    ...(spec?.rules ?? []).flatMap(({ http }, rule) =>
      (http?.paths ?? []).map(({ backend }, index) => ({
        backend,
        path: `spec.rules[${rule}].http.paths[${index}].backend`,
      })),
    ),
  ];
  return all.flatMap(({ backend, path }) => {
    const { name, port } = backend?.service ?? {};
    if (!name || port?.name === 'use-annotation') return [];
    const where = { path: `${path}.service.name`, portPath: `${path}.service.port` };
    return [{ name, port: port?.name || port?.number, ...where }];
  });
}

/** The port of the Service with this number or name. A TCP port is preferred. */
export function portOf({ spec }: Service, wanted: Backend['port']): ServicePort | undefined {
  const found = (spec?.ports ?? []).filter(({ port, name }) => wanted === port || wanted === name);
  return found.find(({ protocol = 'TCP' }) => protocol === 'TCP') ?? found[0];
}

export function unknownPortText({ metadata, spec }: Service, wanted: Backend['port']): string {
  const ports = (spec?.ports ?? []).map(({ port, name }) => (name ? `${port} (${name})` : port));
  return `Service "${metadata.name}" has no port ${wanted}: it has ${ports.join(', ') || 'none'}`;
}

/** Undefined if the pod lacks the named port, and so is no endpoint of it. */
export function destinationOf(servicePort: ServicePort, pod: Pod): Destination | undefined {
  const { port, targetPort = port, protocol = 'TCP' } = servicePort;
  const declared = declaredPorts(pod).find(
    (one) => [one.name, one.containerPort].includes(targetPort) && (one.protocol ?? 'TCP') === protocol,
  );
  const number = typeof targetPort === 'number' ? targetPort : declared?.containerPort;
  return number === undefined ? undefined : { number, protocol, name: declared?.name };
}

/** The protocol with which the pods declare the target, if no port of the Service with that target has it. */
export function otherProtocol(service: Service, servicePort: ServicePort, pods: readonly Pod[]) {
  const targetOf = ({ port, targetPort = port }: ServicePort): number | string => targetPort;
  const target = targetOf(servicePort);
  const used = (service.spec?.ports ?? [])
    .filter((one) => targetOf(one) === target)
    .map(({ protocol = 'TCP' }) => protocol);
  const declared = pods
    .flatMap(declaredPorts)
    .filter(({ name, containerPort }) => name === target || containerPort === target)
    .map(({ protocol = 'TCP' }) => protocol);
  return declared.some((one) => used.includes(one)) ? undefined : declared[0];
}

/** The pods that get requests for a port which other pods of the Service declare, and which run something else. */
export function strayPods(servicePort: ServicePort, pods: readonly Pod[]): Pod[] {
  const declares = (pod: Pod): boolean =>
    declaredPorts(pod).some(({ containerPort }) => containerPort === destinationOf(servicePort, pod)?.number);
  const programOf = ({ spec }: Pod): string =>
    JSON.stringify(spec?.containers.map(({ image, command, args }) => [image, command, args]));
  const servers = new Set(pods.filter(declares).map(programOf));
  if (servers.size === 0) return [];
  return pods.filter(
    (pod) =>
      destinationOf(servicePort, pod) &&
      !declares(pod) &&
      (declaredPorts(pod).length > 0 || !servers.has(programOf(pod))),
  );
}

const byIsController = indexedBy<Pod>(({ spec }) => [
  spec?.containers.some(({ image = '' }) => CONTROLLER_IMAGE.test(image)),
]);

/** Who sends the requests of an Ingress: a pod of another namespace, or one beside it that may be a controller. */
export function controllersFor(ingress: Ingress, objects: ClusterObjects): Peer[] {
  const local = byIsController(neighbors<Pod>(ingress, 'Pod', objects), true);
  return [{ type: 'elsewhere' }, ...local.map((pod) => peerOf(pod, objects))];
}

export interface Blockage {
  readonly policy: NetworkPolicy;
  readonly path: string;
  readonly message: string;
  /** Set if `path` names the Service's port, where it has to name this port of the pod. */
  readonly podPort?: number;
}

/** Why the policies of `isolated` let none of the peers use the port of the pod `to`. */
export function blockageOf(
  { isolated, direction }: { readonly isolated: Pod; readonly direction: 'ingress' | 'egress' },
  request: { readonly peers: readonly Peer[]; readonly servicePort: ServicePort; readonly to: Pod },
  objects: ClusterObjects,
): Blockage | undefined {
  const { peers, servicePort, to } = request;
  const port = destinationOf(servicePort, to);
  const blockedAt = (one: Destination): NetworkPolicy[] => {
    const each = peers.map((peer) => blockingPolicies(isolated, direction, { peer, port: one }, objects));
    return each.every(({ length }) => length > 0) ? (each[0] ?? []) : [];
  };
  const policies = port ? blockedAt(port) : [];
  if (!port || !policies[0]) return undefined;
  for (const policy of blockedAt({ ...port, number: servicePort.port }).length === 0 ? policies : []) {
    for (const [rule, { ports }] of rulesOf(policy, direction).entries()) {
      const index = ports.findIndex((one) => one.port === servicePort.port);
      if (index < 0) continue;
      const message = `allows the Service's port ${servicePort.port}, but policies see the pod's port ${port.number}`;
      return {
        policy,
        path: `spec.${direction}[${rule}].ports[${index}].port`,
        message,
        podPort: port.number,
      };
    }
  }
  const message = `isolates the pods, and no ${direction} rule allows this connection to port ${port.number}`;
  return { policy: policies[0], path: `spec.${direction}`, message };
}
