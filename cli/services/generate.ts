// Generates a Service from flags, as `kubectl create service` does. Pure.
import { portNameErrors, portNumberErrors, subdomainErrors } from '../../schemas/names.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { ServicePort, ServiceSpec } from '../../schemas/service/spec.ts';
import { UsageError } from '../errors.ts';

export interface ServiceFlags {
  readonly tcp?: readonly string[];
  readonly nodePort?: string;
  readonly clusterip?: string;
  readonly externalName?: string;
}

const TYPES: Readonly<Record<string, NonNullable<ServiceSpec['type']>>> = {
  clusterip: 'ClusterIP',
  nodeport: 'NodePort',
  loadbalancer: 'LoadBalancer',
  externalname: 'ExternalName',
};

/** Flags that apply to only one Service type. */
const TYPE_OF_FLAG = { nodePort: 'nodeport', clusterip: 'clusterip', externalName: 'externalname' } as const;
const FLAGS = { nodePort: '--node-port', clusterip: '--clusterip', externalName: '--external-name' } as const;

/** `word` is `clusterip`, `nodeport`, `loadbalancer` or `externalname`. Errors: a UsageError with kubectl's message. */
export function generateService(word: string, name: string, flags: ServiceFlags): KubeObject {
  const type = Object.hasOwn(TYPES, word) ? TYPES[word] : undefined;
  if (!type) throw new UsageError(`unknown command "${word}"`, 'create', { verb: word });
  for (const flag of Object.keys(TYPE_OF_FLAG) as (keyof typeof TYPE_OF_FLAG)[]) {
    if (flags[flag] !== undefined && TYPE_OF_FLAG[flag] !== word) {
      throw new UsageError(`unknown flag: ${FLAGS[flag]}`, 'create', { flag: FLAGS[flag] });
    }
  }
  const { clusterip, externalName } = flags;
  const ports = (flags.tcp ?? []).flatMap((text) => text.split(',')).map(parseServicePort);
  if (type === 'ExternalName') checkName(externalName);
  else if (ports.length === 0 && clusterip !== 'None') {
    throw new UsageError('at least one tcp port specifier must be provided');
  }
  const nodePort = flags.nodePort === undefined ? 0 : parsePortNumber(flags.nodePort, '--node-port', 0);
  const spec: ServiceSpec = {
    type,
    selector: { app: name },
    ...(clusterip && { clusterIP: clusterip }),
    ...(externalName && { externalName }),
    ...(ports.length > 0 && { ports: ports.map((port) => (nodePort ? { ...port, nodePort } : port)) }),
  };
  return { apiVersion: 'v1', kind: 'Service', metadata: { name, labels: { app: name } }, spec };
}

/** Parses `80`, `80:8080` or `80:http`. */
function parseServicePort(text: string): ServicePort {
  const [first = '', second = first] = text.split(':');
  const port = parsePortNumber(first, '--tcp', 1);
  return {
    name: text.replaceAll(':', '-'),
    port,
    protocol: 'TCP',
    targetPort: /^\d+$/.test(second) ? parsePortNumber(second, '--tcp', 1) : parsePortName(second),
  };
}

function parsePortNumber(text: string, flag: string, min: 0 | 1): number {
  const number = Number(text);
  if (/^\d+$/.test(text) && (number === min || portNumberErrors(number).length === 0)) return number;
  const range =
    min === 0 ? 'must be between 0 and 65535, inclusive' : 'must be between 1 and 65535, inclusive';
  throw new UsageError(`${flag}: Invalid value: "${text}": ${range}`, 'create');
}

function parsePortName(text: string): string {
  const errors = portNameErrors(text);
  if (errors.length === 0) return text;
  throw new UsageError(`--tcp: Invalid value: "${text}": ${errors.join(', ')}`, 'create');
}

function checkName(name: string | undefined): void {
  if (name === undefined) throw new UsageError('required flag(s) "external-name" not set', 'create');
  if (subdomainErrors(name.replace(/\.$/, '')).length > 0) {
    throw new UsageError(`invalid service external name ${name}`);
  }
}
