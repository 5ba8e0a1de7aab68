// `get` and `describe` for Services and their endpoints. The expected output is kubectl's for the same objects.

import { describeEndpoints, describeService, describeSlice } from '../../../cli/describe/service.ts';
import { DescribeWriter } from '../../../cli/describe/writer.ts';
import { columnsOf } from '../../../schemas/columns/columns.ts';
import { findKind } from '../../../schemas/kinds.ts';
import { NOW_MS } from './objects.ts';

const metadata = { name: 'web', namespace: 'default', creationTimestamp: '2026-01-01T11:00:00Z' };
const service = (spec: object, status = {}): any => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata,
  spec,
  status,
});
const row = (plural: string, object: any, wide = false) =>
  columnsOf(findKind(plural)!, wide)
    .filter(({ header }) => header !== 'AGE' && header !== 'NAME')
    .map(({ cell }) => cell(object, NOW_MS));
const port = { port: 80, protocol: 'TCP', targetPort: 8080 };

test.each<[object, object, string[]]>([
  [
    { type: 'ClusterIP', clusterIP: '10.96.0.9', ports: [port] },
    {},
    ['ClusterIP', '10.96.0.9', '<none>', '80/TCP'],
  ],
  [{ type: 'ClusterIP', clusterIP: 'None' }, {}, ['ClusterIP', 'None', '<none>', '<none>']],
  [
    {
      type: 'NodePort',
      clusterIP: '10.96.0.9',
      ports: [
        { ...port, nodePort: 30_080 },
        { port: 53, protocol: 'UDP' },
      ],
    },
    {},
    ['NodePort', '10.96.0.9', '<none>', '80:30080/TCP,53/UDP'],
  ],
  [
    { type: 'LoadBalancer', clusterIP: '10.96.0.9', ports: [port] },
    {},
    ['LoadBalancer', '10.96.0.9', '<pending>', '80/TCP'],
  ],
  [
    { type: 'LoadBalancer', clusterIP: '10.96.0.9', ports: [port] },
    { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } },
    ['LoadBalancer', '10.96.0.9', '192.0.2.1', '80/TCP'],
  ],
  [
    { type: 'LoadBalancer', clusterIP: '10.96.0.9', ports: [port], externalIPs: ['192.0.2.9'] },
    { loadBalancer: { ingress: [{ ip: '192.0.2.2' }, { ip: '192.0.2.1' }] } },
    ['LoadBalancer', '10.96.0.9', '192.0.2.1,192...,192.0.2.9', '80/TCP'],
  ],
  [
    { type: 'ExternalName', externalName: 'a.example' },
    {},
    ['ExternalName', '<none>', 'a.example', '<none>'],
  ],
])('get services prints the same columns as kubectl (case %#)', (spec, status, expected) => {
  expect(row('services', service(spec, status))).toEqual(expected);
});

const subset = (...ips: string[]) => ({
  addresses: ips.map((ip) => ({ ip })),
  ports: [{ port: 80, name: 'http' }],
});

test("get prints Endpoints and EndpointSlices, and a Service's selector with -o wide", () => {
  const endpoints = (subsets: object[]): any => ({ metadata, subsets });
  expect(row('endpoints', endpoints([]))).toEqual(['<none>']);
  const five = ['10.0.0.1', '10.0.0.2', '10.0.0.3', '10.0.0.4', '10.0.0.5'];
  expect(row('endpoints', endpoints([subset(...five)]))).toEqual([
    '10.0.0.1:80,10.0.0.2:80,10.0.0.3:80 + 2 more...',
  ]);
  const slice: any = {
    metadata,
    addressType: 'IPv4',
    ports: [{ port: 80 }],
    endpoints: [{ addresses: ['10.0.0.1'] }],
  };
  expect(row('endpointslices', slice)).toEqual(['IPv4', '80', '10.0.0.1']);
  expect(row('endpointslices', { ...slice, ports: [], endpoints: [] })).toEqual([
    'IPv4',
    '<unset>',
    '<unset>',
  ]);
  expect(row('services', service({ selector: { b: '2', a: '1' } }), true).at(-1)).toBe('a=1,b=2');
});

function described(write: (page: DescribeWriter) => void): string[] {
  const page = new DescribeWriter({ nowMs: NOW_MS, utcOffsetMinutes: () => 0 });
  write(page);
  return page.toString().trimEnd().split('\n');
}

test('describe service prints the same text as kubectl', () => {
  const object = service({
    type: 'NodePort',
    clusterIP: '10.96.0.9',
    clusterIPs: ['10.96.0.9'],
    ipFamilies: ['IPv4'],
    ipFamilyPolicy: 'SingleStack',
    selector: { app: 'web' },
    sessionAffinity: 'None',
    internalTrafficPolicy: 'Cluster',
    externalTrafficPolicy: 'Cluster',
    ports: [{ ...port, name: 'http', nodePort: 30_080 }],
  });
  const endpoint = (ip: string, ready?: boolean) => ({ addresses: [ip], conditions: { ready } });
  const all = [endpoint('10.0.0.1', true), endpoint('10.0.0.2'), endpoint('10.0.0.3', false)];
  const slices: any = [{ metadata, ports: [{ port: 80, name: 'http' }], endpoints: all }];
  const lines = (slices: any) => described((page) => describeService(page, object, slices, []));
  expect(lines([])).toContain('Endpoints:                <none>');
  expect(lines([{ metadata, ports: [], endpoints: [] }])).toContain('Endpoints:                ');
  expect(lines(slices)).toEqual([
    'Name:                     web',
    'Namespace:                default',
    'Labels:                   <none>',
    'Annotations:              <none>',
    'Selector:                 app=web',
    'Type:                     NodePort',
    'IP Family Policy:         SingleStack',
    'IP Families:              IPv4',
    'IP:                       10.96.0.9',
    'IPs:                      10.96.0.9',
    'Port:                     http  80/TCP',
    'TargetPort:               8080/TCP',
    'NodePort:                 http  30080/TCP',
    'Endpoints:                10.0.0.1:80,10.0.0.2:80',
    'Session Affinity:         None',
    'External Traffic Policy:  Cluster',
    'Internal Traffic Policy:  Cluster',
    'Events:                   <none>',
  ]);
});

test('describe prints Endpoints and EndpointSlices like kubectl', () => {
  const endpoints: any = {
    metadata,
    subsets: [{ ...subset('10.0.0.1'), notReadyAddresses: [{ ip: '10.0.0.2' }] }],
  };
  expect(described((page) => describeEndpoints(page, endpoints, []))).toEqual([
    'Name:         web',
    'Namespace:    default',
    'Labels:       <none>',
    'Annotations:  <none>',
    'Subsets:',
    '  Addresses:          10.0.0.1',
    '  NotReadyAddresses:  10.0.0.2',
    '  Ports:',
    '    Name  Port  Protocol',
    '    ----  ----  --------',
    '    http  80    <unset>',
    '',
    'Events:  <none>',
  ]);
  const endpoint = {
    addresses: ['10.0.0.1'],
    conditions: { ready: true },
    nodeName: 'n1',
    targetRef: { kind: 'Pod', name: 'a' },
  };
  const ports = [{ name: 'http', port: 80, protocol: 'TCP' }];
  const slice: any = { metadata, addressType: 'IPv4', ports, endpoints: [endpoint] };
  expect(described((page) => describeSlice(page, slice, []))).toEqual([
    'Name:         web',
    'Namespace:    default',
    'Labels:       <none>',
    'Annotations:  <none>',
    'AddressType:  IPv4',
    'Ports:',
    '  Name  Port  Protocol',
    '  ----  ----  --------',
    '  http  80    TCP',
    'Endpoints:',
    '  - Addresses:  10.0.0.1',
    '    Conditions:',
    '      Ready:    true',
    '    Hostname:   <unset>',
    '    TargetRef:  Pod/a',
    '    NodeName:   n1',
    '    Zone:       <unset>',
    'Events:         <none>',
  ]);
});
