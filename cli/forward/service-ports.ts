// Translates Service ports on the command line to ports of the selected pod, as `kubectl port-forward` does. Pure.
import type { Pod } from '../../schemas/pod/kind.ts';
import { isHeadless } from '../../schemas/service/defaults.ts';
import type { Service } from '../../schemas/service/kind.ts';
import type { ServicePort } from '../../schemas/service/spec.ts';
import { UsageError } from '../errors.ts';

/**
 * Replaces the Service port with the pod's port: `8080:http` becomes `8080:8000`. A malformed spec is left unchanged.
 */
export function translateServicePorts(specs: readonly string[], service: Service, pod: Pod): string[] {
  return specs.map((spec) => {
    const [first = '', second, ...more] = spec.split(':');
    if (more.length > 0) return spec;
    const word = second ?? first;
    const number = /^\d+$/.test(word) ? Number(word) : namedPort(service, word);
    checkProtocol(service, word, number);
    const target = resolveTargetPort(service, pod, number);
    const local = second === undefined ? String(number) : first;
    return `${local}:${target}`;
  });
}

function namedPort({ metadata, spec }: Service, name: string): number {
  const port = spec?.ports?.find((one) => one.name !== undefined && one.name === name);
  if (port) return port.port;
  throw new UsageError(`Service '${metadata.name}' does not have a named port '${name}'`);
}

function resolveTargetPort(service: Service, pod: Pod, number: number): number {
  if (isHeadless(service.spec ?? {})) return number;
  const port = service.spec?.ports?.find((one) => one.port === number && isTcp(one));
  if (!port) throw new UsageError(`Service ${service.metadata.name} does not have a service port ${number}`);
  const { targetPort = number } = port;
  if (typeof targetPort === 'number') return targetPort;
  const ports = (pod.spec?.containers ?? []).flatMap((container) => container.ports ?? []);
  const named = ports.find(({ name }) => name === targetPort);
  if (named) return named.containerPort;
  throw new UsageError(`Pod '${pod.metadata.name}' does not have a named port '${targetPort}'`);
}

const isTcp = ({ protocol = 'TCP' }: ServicePort) => protocol === 'TCP';

function checkProtocol({ spec }: Service, word: string, number: number): void {
  const ports = (spec?.ports ?? []).filter(({ port }) => port === number);
  if (ports.length === 0 || ports.some(isTcp)) return;
  throw new UsageError(`${ports[0]!.protocol} protocol is not supported for ${word}`);
}
