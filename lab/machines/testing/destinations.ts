// Resolves the target of a forwarded port. It reads the test's copy of the objects, so it works while the API is down.
import { TroupeError } from '../../../schemas/errors.ts';
import { refuse } from '../../../schemas/options.ts';
import type { ObjectIndex } from '../../engine/objects.ts';

export interface Address {
  readonly host: string;
  readonly port: number;
}

export interface Destination extends Address {
  /** The nodes that run its pods. */
  readonly nodes: readonly (string | undefined)[];
}

/** Returns undefined while the target has no address. */
export type Resolver = () => Destination | undefined;

type WantedPort = number | string | undefined;

interface Port {
  readonly name?: string;
  readonly protocol?: string;
  readonly port: number;
}

/** `pod/db-0` → `default/db-0`. */
export function pathIn(reference: string): string {
  return ['default', ...reference.split('/').slice(1)].slice(-2).join('/');
}

/** Errors: `NOT_FOUND`, and `BAD_REQUEST` for the port. */
export function resolverOf(objects: ObjectIndex, target: string, wanted: WantedPort): Resolver {
  // The name of a port has a letter.
  const port = /^\d+$/.test(`${wanted}`) ? Number(wanted) : wanted;
  return (target.startsWith('pod/') ? podResolver : serviceResolver)(objects, pathIn(target), port);
}

export const notFound = (kind: string, path: string): TroupeError =>
  new TroupeError('NOT_FOUND', `forward: the lab has no ${kind} ${path}`);

function podResolver(objects: ObjectIndex, path: string, wanted: WantedPort): Resolver {
  const current = () => objects.get('Pod', path)?.object;
  const containers = current()?.spec?.containers;
  if (!containers) throw notFound('Pod', path);
  const declared = containers.flatMap(({ ports = [] }) =>
    ports.map((one) => ({ ...one, port: one.containerPort })),
  );
  const port = typeof wanted === 'number' ? wanted : choosePort(`Pod ${path}`, declared, wanted).port;
  return () => {
    const { spec, status } = current() ?? {};
    return status?.podIP ? { host: status.podIP, port, nodes: [spec?.nodeName] } : undefined;
  };
}

function serviceResolver(objects: ObjectIndex, path: string, wanted: WantedPort): Resolver {
  const current = () => objects.get('Service', path)?.object.spec;
  const spec = current();
  if (!spec) throw notFound('Service', path);
  if (spec.type === 'ExternalName') refuse('forward: target', `Service ${path} is only a DNS name`);
  const { port, name = '' } = choosePort(`Service ${path}`, spec.ports ?? [], wanted);
  let turn = 0;
  return () => {
    const ready = readyEndpoints(objects, path, name);
    const host = current()?.clusterIP;
    if (host === 'None') return ready[turn++ % ready.length];
    return host ? { host, port, nodes: ready.flatMap(({ nodes }) => nodes) } : undefined;
  };
}

function readyEndpoints(objects: ObjectIndex, service: string, portName: string): Destination[] {
  return objects.list('EndpointSlice').flatMap(({ metadata: { namespace, labels }, ports, endpoints }) => {
    const port = ports?.find(({ name }) => (name ?? '') === portName)?.port;
    if (!port || `${namespace}/${labels?.['kubernetes.io/service-name']}` !== service) return [];
    return (endpoints ?? [])
      .filter(({ conditions }) => conditions?.ready !== false)
      .map(({ addresses, nodeName }) => ({ host: addresses[0]!, port, nodes: [nodeName] }));
  });
}

function choosePort(label: string, ports: readonly Port[], wanted: WantedPort): Port {
  const tcp = ports.filter(({ protocol = 'TCP' }) => protocol === 'TCP');
  const matching = tcp.filter(({ name, port }) => wanted === undefined || wanted === port || wanted === name);
  if (matching.length === 1) return matching[0]!;
  const names = tcp.map(({ name, port }) => (name ? `${port} (${name})` : port)).join(', ');
  return refuse('forward: options.port', `must be a TCP port of ${label}, which declares ${names || 'none'}`);
}
