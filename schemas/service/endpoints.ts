// The Endpoints kind, v1: the backends of a Service, in the older of Kubernetes' two formats. The cluster writes it for
// a Service with a selector, and the user for one without.

import type * as t from 'io-ts';
import { isAddress, NOT_ADDRESS, specialAddressErrors } from '../addresses.ts';
import { ENDPOINTS_COLUMNS } from '../columns/core.ts';
import type { Findings } from '../findings.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { labelErrors, portNumberErrors, qualifiedNameErrors, subdomainErrors } from '../names.ts';
import { type KubeObject, objectMeta } from '../object.ts';
import { objectReference } from '../references.ts';
import { int32, text } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import { protocol } from './spec.ts';

const endpointAddress = struct(
  'EndpointAddress',
  { ip: meta(text, 'The address.') },
  {
    hostname: meta(text, 'Hostname under the DNS name of the Service.'),
    nodeName: text,
    targetRef: objectReference,
  },
);

const endpointPort = struct(
  'EndpointPort',
  { port: meta(int32, 'The port of the endpoint.') },
  {
    appProtocol: text,
    name: meta(text, 'The name of the port of the Service.'),
    protocol: meta(protocol, { description: 'TCP, UDP or SCTP.', default: 'TCP' }),
  },
);

const endpointSubset = struct(
  'EndpointSubset',
  {},
  {
    addresses: meta(list(endpointAddress), {
      description: 'Addresses that are ready for traffic.',
      listType: 'atomic',
    }),
    notReadyAddresses: meta(list(endpointAddress), {
      description: 'Addresses that are not ready.',
      listType: 'atomic',
    }),
    ports: meta(list(endpointPort), { description: 'Ports exposed by every endpoint.', listType: 'atomic' }),
  },
);

export type EndpointAddress = t.TypeOf<typeof endpointAddress>;
export type EndpointPort = t.TypeOf<typeof endpointPort>;
export type EndpointSubset = t.TypeOf<typeof endpointSubset>;

export interface Endpoints extends KubeObject {
  subsets?: EndpointSubset[];
}

const endpoints = struct(
  'Endpoints',
  { apiVersion: meta(text, 'Always v1.'), kind: meta(text, 'Always Endpoints.'), metadata: objectMeta },
  {
    subsets: meta(list(endpointSubset), {
      description: 'Addresses that have the same ports.',
      listType: 'atomic',
    }),
  },
);

export const endpointsKind: Kind<'endpoints', Endpoints> = {
  kind: 'Endpoints',
  apiVersion: 'v1',
  plural: 'endpoints',
  singular: 'endpoints',
  shortNames: ['ep'],
  namespaced: true,
  categories: [],
  columns: ENDPOINTS_COLUMNS,
  status: 'none',
  codec: meta(endpoints, 'The endpoints of a Service. EndpointSlices hold the same data and scale further.'),
  defaults: (object: Endpoints) => {
    for (const { ports = [] } of object.subsets ?? []) for (const port of ports) port.protocol ||= 'TCP';
    return object;
  },
  rules: checkEndpoints,
};

function checkEndpoints({ subsets = [] }: Endpoints, findings: Findings): void {
  subsets.forEach(({ addresses = [], notReadyAddresses = [], ports = [] }, i) => {
    const path = `subsets[${i}]`;
    if (addresses.length === 0 && notReadyAddresses.length === 0) {
      findings.required(path, 'must specify `addresses` or `notReadyAddresses`');
    }
    addresses.forEach((address, j) => {
      checkAddress(address, `${path}.addresses[${j}]`, findings);
    });
    notReadyAddresses.forEach((address, j) => {
      checkAddress(address, `${path}.notReadyAddresses[${j}]`, findings);
    });
    ports.forEach((port, j) => {
      checkPort(port, ports.length > 1, `${path}.ports[${j}]`, findings);
    });
  });
}

function checkAddress({ ip, hostname, nodeName }: EndpointAddress, path: string, findings: Findings): void {
  if (!isAddress(ip)) findings.invalid(`${path}.ip`, ip, NOT_ADDRESS);
  else findings.invalidEach(`${path}.ip`, ip, specialAddressErrors(ip));
  if (hostname) findings.invalidEach(`${path}.hostname`, hostname, labelErrors(hostname));
  if (nodeName === '') findings.required(`${path}.nodeName`);
  else if (nodeName) findings.invalidEach(`${path}.nodeName`, nodeName, subdomainErrors(nodeName));
}

function checkPort(
  { name = '', port, appProtocol }: EndpointPort,
  isNameNeeded: boolean,
  path: string,
  findings: Findings,
): void {
  if (name !== '') findings.invalidEach(`${path}.name`, name, labelErrors(name));
  else if (isNameNeeded) findings.required(`${path}.name`);
  findings.invalidEach(`${path}.port`, port, portNumberErrors(port));
  if (appProtocol !== undefined) {
    findings.invalidEach(`${path}.appProtocol`, appProtocol, qualifiedNameErrors(appProtocol));
  }
}
