// Validates the ports of a Service.
import type { Findings } from '../findings.ts';
import { labelErrors, portNameErrors, portNumberErrors, qualifiedNameErrors } from '../names.ts';
import type { ServicePort, ServiceSpec } from './spec.ts';

export function checkPorts({ type, ports = [] }: ServiceSpec, findings: Findings): void {
  const names = new Set<string>();
  const numbers = new Set<string>();
  const nodePorts = new Set<string>();
  ports.forEach((port, i) => {
    const path = `spec.ports[${i}]`;
    checkName(port.name ?? '', { path, isNeeded: ports.length > 1, names, findings });
    checkPort(port, path, findings);
    const { protocol, nodePort = 0 } = port;
    if (nodePort !== 0 && type === 'ClusterIP') {
      findings.forbidden(`${path}.nodePort`, "may not be used when `type` is 'ClusterIP'");
    } else if (nodePort !== 0) {
      if (nodePorts.has(`${protocol}/${nodePort}`)) findings.duplicate(`${path}.nodePort`, nodePort);
      nodePorts.add(`${protocol}/${nodePort}`);
    }
    if (numbers.has(`${protocol}/${port.port}`)) {
      findings.duplicate(path, { port: port.port, protocol });
    }
    numbers.add(`${protocol}/${port.port}`);
  });
}

interface PortNameContext {
  readonly path: string;
  readonly isNeeded: boolean;
  readonly names: Set<string>;
  readonly findings: Findings;
}

function checkName(name: string, { path, isNeeded, names, findings }: PortNameContext): void {
  if (name === '') {
    if (isNeeded) findings.required(`${path}.name`);
    return;
  }
  findings.invalidEach(`${path}.name`, name, labelErrors(name));
  if (names.has(name)) findings.duplicate(`${path}.name`, name);
  names.add(name);
}

function checkPort(
  { port, targetPort, appProtocol, nodePort = 0 }: ServicePort,
  path: string,
  findings: Findings,
): void {
  findings.invalidEach(`${path}.port`, port, portNumberErrors(port));
  if (typeof targetPort === 'number') {
    findings.invalidEach(`${path}.targetPort`, targetPort, portNumberErrors(targetPort));
  } else if (targetPort !== undefined) {
    findings.invalidEach(`${path}.targetPort`, targetPort, portNameErrors(targetPort));
  }
  if (appProtocol !== undefined) {
    findings.invalidEach(`${path}.appProtocol`, appProtocol, qualifiedNameErrors(appProtocol));
  }
  if (nodePort !== 0) findings.invalidEach(`${path}.nodePort`, nodePort, portNumberErrors(nodePort));
}
