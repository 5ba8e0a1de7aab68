// Describes Services, Endpoints and EndpointSlices in kubectl's layout.

import { serviceSelectorText, sliceText } from '../../schemas/columns/services.ts';
import type { Event } from '../../schemas/event.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Endpoint, EndpointSlice } from '../../schemas/service/endpoint-slice.ts';
import type { Endpoints } from '../../schemas/service/endpoints.ts';
import type { Service } from '../../schemas/service/kind.ts';
import type { ServicePort, ServiceSpec } from '../../schemas/service/spec.ts';
import { describeEvents } from './events.ts';
import type { DescribeWriter } from './writer.ts';

const UNSET = '<unset>';

/** `slices` are the Service's EndpointSlices. */
export function describeService(
  page: DescribeWriter,
  service: Service,
  slices: readonly EndpointSlice[],
  events: readonly Event[] | undefined,
): void {
  const { spec = {} } = service;
  describeMetadata(page, service);
  page.field(0, 'Selector', serviceSelectorText(service));
  page.field(0, 'Type', spec.type ?? '');
  if (spec.ipFamilyPolicy) page.field(0, 'IP Family Policy', spec.ipFamilyPolicy);
  page.field(0, 'IP Families', spec.ipFamilies?.join(',') || '<none>');
  page.field(0, 'IP', spec.clusterIP ?? '');
  page.field(0, 'IPs', spec.clusterIPs?.join(',') || '<none>');
  describeExternalAccess(page, service);
  for (const port of spec.ports ?? []) describePort(page, port, slices);
  page.field(0, 'Session Affinity', spec.sessionAffinity ?? '');
  describePolicies(page, spec);
  describeEvents(page, events);
}

function describeMetadata(page: DescribeWriter, { metadata }: KubeObject): void {
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace);
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
}

function describeExternalAccess(page: DescribeWriter, { spec = {}, status }: Service): void {
  if (spec.externalIPs?.length) page.field(0, 'External IPs', spec.externalIPs.join(','));
  if (spec.loadBalancerIP) page.field(0, 'Desired LoadBalancer IP', spec.loadBalancerIP);
  if (spec.externalName) page.field(0, 'External Name', spec.externalName);
  const ingress = status?.loadBalancer?.ingress ?? [];
  if (ingress.length === 0) return;
  const text = ingress.map(({ ip, hostname, ipMode }) => `${ip || hostname}${ipMode ? ` (${ipMode})` : ''}`);
  page.field(0, 'LoadBalancer Ingress', text.join(', '));
}

function describePort(page: DescribeWriter, port: ServicePort, slices: readonly EndpointSlice[]): void {
  const { name = '', protocol = 'TCP', targetPort = port.port, nodePort } = port;
  const shown = name || UNSET;
  page.field(0, 'Port', `${shown}\t${port.port}/${protocol}`);
  page.field(0, 'TargetPort', `${targetPort}/${protocol}`);
  if (nodePort) page.field(0, 'NodePort', `${shown}\t${nodePort}/${protocol}`);
  page.field(0, 'Endpoints', sliceText(slices, name));
}

function describePolicies(page: DescribeWriter, spec: ServiceSpec): void {
  if (spec.externalTrafficPolicy) page.field(0, 'External Traffic Policy', spec.externalTrafficPolicy);
  if (spec.internalTrafficPolicy) page.field(0, 'Internal Traffic Policy', spec.internalTrafficPolicy);
  if (spec.trafficDistribution) page.field(0, 'Traffic Distribution', spec.trafficDistribution);
  if (spec.healthCheckNodePort) page.field(0, 'HealthCheck NodePort', spec.healthCheckNodePort);
  const ranges = spec.loadBalancerSourceRanges ?? [];
  if (ranges.length > 0) page.field(0, 'LoadBalancer Source Ranges', ranges.join(','));
}

export function describeEndpoints(
  page: DescribeWriter,
  object: Endpoints,
  events: readonly Event[] | undefined,
): void {
  describeMetadata(page, object);
  page.line(0, 'Subsets:');
  for (const { addresses = [], notReadyAddresses = [], ports = [] } of object.subsets ?? []) {
    page.field(1, 'Addresses', addresses.map(({ ip }) => ip).join(',') || '<none>');
    page.field(1, 'NotReadyAddresses', notReadyAddresses.map(({ ip }) => ip).join(',') || '<none>');
    if (ports.length > 0) describePorts(page, 1, ports);
    page.line(0, '');
  }
  describeEvents(page, events);
}

function describePorts(
  page: DescribeWriter,
  level: number,
  ports: readonly { name?: string; port?: number; protocol?: string }[],
): void {
  page.line(level, 'Ports:');
  page.line(level + 1, 'Name\tPort\tProtocol');
  page.line(level + 1, '----\t----\t--------');
  for (const { name, port, protocol } of ports) {
    page.line(level + 1, `${name || UNSET}\t${port ?? UNSET}\t${protocol ?? UNSET}`);
  }
}

export function describeSlice(
  page: DescribeWriter,
  object: KubeObject,
  events: readonly Event[] | undefined,
): void {
  const { addressType, ports = [], endpoints } = object as EndpointSlice;
  describeMetadata(page, object);
  page.field(0, 'AddressType', addressType);
  if (ports.length > 0) describePorts(page, 0, ports);
  else page.field(0, 'Ports', UNSET);
  if (endpoints.length === 0) page.field(0, 'Endpoints', '<none>');
  else page.line(0, 'Endpoints:');
  for (const endpoint of endpoints) describeEndpoint(page, endpoint);
  describeEvents(page, events);
}

function describeEndpoint(page: DescribeWriter, endpoint: Endpoint): void {
  const { addresses, conditions = {}, hostname, nodeName, targetRef, zone } = endpoint;
  page.line(1, `- Addresses:\t${addresses.join(', ')}`);
  page.line(2, 'Conditions:');
  page.field(3, 'Ready', conditions.ready ?? UNSET);
  page.field(2, 'Hostname', hostname ?? UNSET);
  if (targetRef) page.field(2, 'TargetRef', `${targetRef.kind}/${targetRef.name}`);
  page.field(2, 'NodeName', nodeName ?? UNSET);
  page.field(2, 'Zone', zone ?? UNSET);
}
