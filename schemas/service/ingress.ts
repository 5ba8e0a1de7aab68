// The kind Ingress, networking.k8s.io/v1: HTTP routes for an ingress controller to implement.
import type * as t from 'io-ts';
import { isAddress, NOT_ADDRESS } from '../addresses.ts';
import { age, name } from '../columns/column.ts';
import type { Findings } from '../findings.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { portNameErrors, portNumberErrors, serviceNameErrors, subdomainErrors } from '../names.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { ATOMIC_MAP, typedLocalObjectReference } from '../references.ts';
import { choice, int32, text } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import { protocol } from './spec.ts';

const backendPort = meta(
  struct(
    'ServiceBackendPort',
    {},
    {
      name: meta(text, 'Name of the port, instead of number.'),
      number: meta(int32, 'Number of the port, instead of name.'),
    },
  ),
  ATOMIC_MAP,
);
const backend = struct(
  'IngressBackend',
  {},
  {
    resource: meta(
      typedLocalObjectReference,
      'An object that the ingress controller serves, instead of a Service.',
    ),
    service: meta(
      struct(
        'IngressServiceBackend',
        { name: meta(text, 'A Service in the same namespace.') },
        { port: meta(backendPort, 'A port of that Service, by name or by number.') },
      ),
      'The Service that gets the requests.',
    ),
  },
);
const httpPath = struct(
  'HTTPIngressPath',
  {
    backend: meta(backend, 'Where matching requests go.'),
    pathType: meta(
      choice('Exact', 'ImplementationSpecific', 'Prefix'),
      'Exact matches the whole path, and Prefix its first segments. Otherwise the ingress controller decides.',
    ),
  },
  { path: meta(text, 'The path to match, such as /api.') },
);
const rule = struct(
  'IngressRule',
  {},
  {
    host: meta(text, 'A DNS name, optionally starting with "*.". Default: every host.'),
    http: meta(
      struct(
        'HTTPIngressRuleValue',
        { paths: meta(list(httpPath), 'The paths, each with its backend.') },
        {},
      ),
      'The routes of this host.',
    ),
  },
);
const ingressSpec = struct(
  'IngressSpec',
  {},
  {
    defaultBackend: meta(backend, 'Receives the requests that match no rule.'),
    ingressClassName: meta(text, 'Selects the controller. Default: the default IngressClass.'),
    rules: meta(list(rule), 'Routes requests to backends by host and path.'),
    tls: meta(
      list(
        struct(
          'IngressTLS',
          {},
          {
            hosts: meta(list(text), 'The names that the certificate covers.'),
            secretName: meta(text, 'A Secret in the same namespace with tls.crt and tls.key.'),
          },
        ),
      ),
      'The certificates with which the ingress controller serves HTTPS.',
    ),
  },
);

const portStatus = struct('IngressPortStatus', { port: int32, protocol }, { error: text });
const address = struct(
  'IngressLoadBalancerIngress',
  {},
  { hostname: text, ip: text, ports: list(portStatus) },
);
const ingressStatus = struct(
  'IngressStatus',
  {},
  { loadBalancer: struct('IngressLoadBalancerStatus', {}, { ingress: list(address) }) },
);

export type Ingress = KubeObject<t.TypeOf<typeof ingressSpec>, t.TypeOf<typeof ingressStatus>>;

const SHOWN_HOSTS = 3;
const NOT_DNS = 'must be a DNS name, not an IP address';

export const ingressKind: Kind<'ingresses', Ingress> = {
  kind: 'Ingress',
  apiVersion: 'networking.k8s.io/v1',
  plural: 'ingresses',
  singular: 'ingress',
  shortNames: ['ing'],
  namespaced: true,
  categories: [],
  columns: [
    name,
    { header: 'Class', cell: ({ spec }: Ingress) => spec?.ingressClassName ?? '<none>' },
    { header: 'Hosts', cell: hostsText },
    {
      header: 'Address',
      cell: ({ status }: Ingress) =>
        (status?.loadBalancer?.ingress ?? []).map(({ ip, hostname }) => ip || hostname).join(),
    },
    { header: 'Ports', cell: ({ spec }: Ingress) => (spec?.tls?.length ? '80, 443' : '80') },
    age,
  ],
  codec: meta(
    objectOf('Ingress', 'networking.k8s.io/v1', ingressSpec, ingressStatus),
    'Routes HTTP requests to Services. It takes effect only with an ingress controller.',
  ),
  rules: checkIngress,
};

function hostsText({ spec }: Ingress): string {
  const hosts = (spec?.rules ?? []).flatMap(({ host }) => host || []);
  const more = hosts.length > SHOWN_HOSTS ? ` + ${hosts.length - SHOWN_HOSTS} more...` : '';
  return hosts.slice(0, SHOWN_HOSTS).join() + more || '*';
}

function checkIngress({ spec = {}, status }: Ingress, findings: Findings): void {
  const { defaultBackend, ingressClassName, rules = [], tls = [] } = spec;
  const checkName = (path: string, value: string | undefined) => {
    if (value) findings.invalidEach(path, value, subdomainErrors(value));
  };
  const checkHost = (path: string, host: string) =>
    findings.invalidEach(path, host, subdomainErrors(host.replace(/^\*\./, '')));
  if (defaultBackend) checkBackend(defaultBackend, 'spec.defaultBackend', findings);
  else if (rules.length === 0)
    findings.invalid('spec', spec, 'either `defaultBackend` or `rules` must be specified');
  checkName('spec.ingressClassName', ingressClassName);
  for (const [index, { host, http }] of rules.entries()) {
    const path = `spec.rules[${index}]`;
    if (host && isAddress(host)) findings.invalid(`${path}.host`, host, NOT_DNS);
    else if (host) checkHost(`${path}.host`, host);
    if (http && !http.paths?.length) findings.required(`${path}.http.paths`);
    for (const [at, one] of (http?.paths ?? []).entries())
      checkPath(one, `${path}.http.paths[${at}]`, findings);
  }
  for (const [index, { hosts = [], secretName }] of tls.entries()) {
    for (const [at, host] of hosts.entries()) checkHost(`spec.tls[${index}].hosts[${at}]`, host);
    checkName(`spec.tls[${index}].secretName`, secretName);
  }
  for (const [index, { ip, hostname }] of (status?.loadBalancer?.ingress ?? []).entries()) {
    const path = `status.loadBalancer.ingress[${index}]`;
    if (ip && !isAddress(ip)) findings.invalid(`${path}.ip`, ip, NOT_ADDRESS);
    if (hostname && isAddress(hostname)) findings.invalid(`${path}.hostname`, hostname, NOT_DNS);
    checkName(`${path}.hostname`, hostname);
  }
}

function checkPath(
  { path = '', pathType, backend = {} }: t.TypeOf<typeof httpPath>,
  field: string,
  findings: Findings,
): void {
  const isUnrestricted = pathType === 'ImplementationSpecific';
  const invalid = (detail: string) => findings.invalid(`${field}.path`, path, detail);
  if (!path.startsWith('/') && !(isUnrestricted && path === '')) invalid('must be an absolute path');
  if (!isUnrestricted) {
    for (const part of ['//', '/./', '/../', '%2f', '%2F'])
      if (path.includes(part)) invalid(`must not contain '${part}'`);
    for (const end of ['/..', '/.']) if (path.endsWith(end)) invalid(`cannot end with '${end}'`);
  }
  checkBackend(backend, `${field}.backend`, findings);
}

function checkBackend(
  { service, resource }: t.TypeOf<typeof backend>,
  path: string,
  findings: Findings,
): void {
  if (service && resource) findings.invalid(path, '', 'cannot set both resource and service backends');
  if (!service && !resource) findings.invalid(path, '', 'resource or service backend is required');
  if (!service) return;
  if (service.name)
    findings.invalidEach(`${path}.service.name`, service.name, serviceNameErrors(service.name));
  const { name, number } = service.port ?? {};
  if (name && number) findings.invalid(path, '', 'cannot set both port name & port number');
  else if (name) findings.invalidEach(`${path}.service.port.name`, name, portNameErrors(name));
  else if (number) findings.invalidEach(`${path}.service.port.number`, number, portNumberErrors(number));
  else findings.required(path, 'port name or number is required');
}
