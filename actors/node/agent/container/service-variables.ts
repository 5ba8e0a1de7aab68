// Builds the environment variables through which a container finds Services without DNS, as kubelet does. They cover
// the Services in the pod's namespace and the `kubernetes` Service, at the time the container is created. Pure.
import { hasAddress } from '../../../../schemas/service/defaults.ts';
import type { Service } from '../../../../schemas/service/kind.ts';
import type { ServiceView } from '../../ports/services.ts';

/** The Service that every container gets variables for. */
const KUBERNETES_SERVICE = { namespace: 'default', name: 'kubernetes' };

export function serviceVariables(
  view: Pick<ServiceView, 'keys' | 'service'>,
  namespace: string,
  isLinked: boolean,
): ReadonlyMap<string, string> {
  const services = new Map<string, Service>();
  const own = isLinked ? `${namespace}/` : undefined;
  const apiService = view.service(`${KUBERNETES_SERVICE.namespace}/${KUBERNETES_SERVICE.name}`);
  if (apiService) services.set(KUBERNETES_SERVICE.name, apiService);
  for (const key of view.keys()) {
    const service = own !== undefined && key.startsWith(own) ? view.service(key) : undefined;
    if (service) services.set(service.metadata.name, service);
  }
  const variables = new Map<string, string>();
  // Sorted by name, so that the result is deterministic.
  for (const name of [...services.keys()].sort()) addService(variables, services.get(name)!);
  return variables;
}

function addService(variables: Map<string, string>, { metadata, spec }: Service): void {
  const address = spec?.clusterIP;
  const [first, ...others] = spec?.ports ?? [];
  if (!spec || !hasAddress(spec) || !address || !first) return;
  const name = toEnvName(metadata.name);
  variables.set(`${name}_SERVICE_HOST`, address);
  variables.set(`${name}_SERVICE_PORT`, String(first.port));
  const ports = [first, ...others];
  for (const port of ports) {
    if (port.name) variables.set(`${name}_SERVICE_PORT_${toEnvName(port.name)}`, String(port.port));
  }
  // Variables compatible with Docker links.
  const host = address.includes(':') ? `[${address}]` : address;
  for (const [index, { port, protocol = 'TCP' }] of ports.entries()) {
    const scheme = protocol.toLowerCase();
    const prefix = `${name}_PORT_${port}_${protocol}`;
    const url = `${scheme}://${host}:${port}`;
    if (index === 0) variables.set(`${name}_PORT`, url);
    variables.set(prefix, url);
    variables.set(`${prefix}_PROTO`, scheme);
    variables.set(`${prefix}_PORT`, String(port));
    variables.set(`${prefix}_ADDR`, address);
  }
}

const toEnvName = (name: string) => name.toUpperCase().replaceAll('-', '_');
