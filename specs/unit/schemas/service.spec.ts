// The defaults and validation of Services, Endpoints and EndpointSlices, with Kubernetes' messages.
import { isLeft } from 'fp-ts/lib/Either.js';
import type { Kind } from '../../../schemas/kind.ts';
import { endpointSliceKind } from '../../../schemas/service/endpoint-slice.ts';
import { endpointsKind } from '../../../schemas/service/endpoints.ts';
import { type Service, serviceKind } from '../../../schemas/service/kind.ts';
import { prepareServiceUpdate } from '../../../schemas/service/prepare-update.ts';
import { validate, validateUpdate } from '../../../schemas/validate.ts';

function validated(object: object, kind: Kind): any {
  const result = validate(structuredClone(object), { strict: true, kind });
  return isLeft(result) ? result.left.message : result.right.object;
}
const service = (spec: object, name = 's') => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name },
  spec,
});
const serviceError = (spec: object) =>
  String(validated(service(spec), serviceKind)).replace('Service "s" is invalid: ', '');
const PORTS = [{ port: 80 }];

test("a Service gets Kubernetes' defaults", () => {
  expect(validated(service({ ports: PORTS, selector: { app: 'web' } }), serviceKind).spec).toEqual({
    type: 'ClusterIP',
    sessionAffinity: 'None',
    ports: [{ port: 80, protocol: 'TCP', targetPort: 80 }],
    selector: { app: 'web' },
    internalTrafficPolicy: 'Cluster',
    ipFamilies: ['IPv4'],
    ipFamilyPolicy: 'SingleStack',
  });
  const balanced = validated(
    service({ ports: PORTS, type: 'LoadBalancer', sessionAffinity: 'ClientIP' }),
    serviceKind,
  ).spec;
  expect(balanced).toMatchObject({
    allocateLoadBalancerNodePorts: true,
    externalTrafficPolicy: 'Cluster',
    sessionAffinityConfig: { clientIP: { timeoutSeconds: 10_800 } },
  });
  const headless = validated(service({ clusterIP: 'None' }), serviceKind).spec;
  expect(headless).toMatchObject({ clusterIP: 'None', clusterIPs: ['None'] });
  const named = validated(
    service({ type: 'ExternalName', externalName: 'db.example.com.' }),
    serviceKind,
  ).spec;
  expect(named).toEqual({ type: 'ExternalName', externalName: 'db.example.com.', sessionAffinity: 'None' });
});

const PORT = 'must be between 1 and 65535, inclusive';
const NOT_QUALIFIED =
  "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric " +
  "character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is " +
  "'([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')";
const ADDRESS = 'must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)';

test.each<[object, string]>([
  [{}, 'spec.ports: Required value'],
  [
    { ports: [{ port: 0 }] },
    `[spec.ports[0].port: Invalid value: 0: ${PORT}, spec.ports[0].targetPort: Invalid value: 0: ${PORT}]`,
  ],
  [
    { ports: [{ port: 70_000 }] },
    `[spec.ports[0].port: Invalid value: 70000: ${PORT}, spec.ports[0].targetPort: Invalid value: 70000: ${PORT}]`,
  ],
  [{ ports: [{ port: '80' }] }, 'spec.ports[0].port: Invalid value: "80": must be an integer'],
  [{ ports: [{ port: 1, name: 'a' }, { port: 2 }] }, 'spec.ports[1].name: Required value'],
  [
    {
      ports: [
        { port: 1, name: 'a' },
        { port: 2, name: 'a' },
      ],
    },
    'spec.ports[1].name: Duplicate value: "a"',
  ],
  [
    {
      ports: [
        { port: 1, name: 'a' },
        { port: 1, name: 'b' },
      ],
    },
    'spec.ports[1]: Duplicate value: {"port":1,"protocol":"TCP"}',
  ],
  [
    { ports: [{ port: 1, protocol: 'ICMP' }] },
    'spec.ports[0].protocol: Unsupported value: "ICMP": supported values: "TCP", "UDP", "SCTP"',
  ],
  [
    { ports: [{ port: 1, targetPort: 'a_b' }] },
    'spec.ports[0].targetPort: Invalid value: "a_b": must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)',
  ],
  [
    { ports: [{ port: 1, nodePort: 30_000 }] },
    "spec.ports[0].nodePort: Forbidden: may not be used when `type` is 'ClusterIP'",
  ],
  [
    {
      type: 'NodePort',
      ports: [
        { port: 1, name: 'a', nodePort: 30_000 },
        { port: 2, name: 'b', nodePort: 30_000 },
      ],
    },
    'spec.ports[1].nodePort: Duplicate value: 30000',
  ],
  [
    { type: 'Cluster', ports: PORTS },
    'spec.type: Unsupported value: "Cluster": supported values: "ClusterIP", "NodePort", "LoadBalancer", "ExternalName"',
  ],
  [
    { type: 'NodePort', clusterIP: 'None', ports: PORTS },
    'spec.clusterIPs[0]: Invalid value: "None": may not be set to \'None\' for NodePort services',
  ],
  [{ type: 'ExternalName' }, 'spec.externalName: Required value'],
  [
    { type: 'ExternalName', externalName: 'a.b', clusterIP: '10.96.0.9' },
    'spec.clusterIPs: Forbidden: may not be set for ExternalName services',
  ],
  [{ clusterIP: '10.96.0', ports: PORTS }, `spec.clusterIPs[0]: Invalid value: "10.96.0": ${ADDRESS}`],
  [
    { clusterIP: '10.96.0.1', clusterIPs: ['10.96.0.2'], ports: PORTS },
    'spec.clusterIPs: Invalid value: ["10.96.0.2"]: first value must match `clusterIP`',
  ],
  [
    { clusterIPs: ['10.96.0.2'], ports: PORTS },
    'spec.clusterIPs: Invalid value: ["10.96.0.2"]: must be empty when `clusterIP` is not specified',
  ],
  [
    { ipFamilies: ['IPv6'], clusterIP: '10.96.0.2', ports: PORTS },
    'spec.clusterIPs[0]: Invalid value: "10.96.0.2": expected an IPv6 value as indicated by `ipFamilies[0]`',
  ],
  [
    { externalIPs: ['127.0.0.1'], ports: PORTS },
    'spec.externalIPs[0]: Invalid value: "127.0.0.1": may not be in the loopback range (127.0.0.0/8, ::1/128)',
  ],
  [
    { loadBalancerSourceRanges: ['10.0.0.0/8'], ports: PORTS },
    "spec.LoadBalancerSourceRanges: Forbidden: may only be used when `type` is 'LoadBalancer'",
  ],
  [
    { type: 'LoadBalancer', loadBalancerSourceRanges: ['10.0.0.0/33'], ports: PORTS },
    'spec.LoadBalancerSourceRanges[0]: Invalid value: "10.0.0.0/33": must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)',
  ],
  [
    { externalTrafficPolicy: 'Local', ports: PORTS },
    'spec.externalTrafficPolicy: Invalid value: "Local": may only be set for externally-accessible services',
  ],
  [
    {
      sessionAffinity: 'ClientIP',
      sessionAffinityConfig: { clientIP: { timeoutSeconds: 86_401 } },
      ports: PORTS,
    },
    'spec.sessionAffinityConfig.clientIP.timeoutSeconds: Invalid value: 86401: must be greater than 0 and less than 86400',
  ],
  [
    { trafficDistribution: 'Near', ports: PORTS },
    'spec.trafficDistribution: Unsupported value: "Near": supported values: "PreferClose", "PreferSameZone", "PreferSameNode"',
  ],
  [
    { selector: { 'a b': 'c' }, ports: PORTS },
    `spec.selector: Invalid value: "a b": name part ${NOT_QUALIFIED}`,
  ],
])("rejects an invalid Service with Kubernetes' message (%#)", (spec, expected) => {
  expect(serviceError(spec)).toBe(expected);
});

test('the name of a Service must be a DNS-1035 label', () => {
  expect(validated(service({ ports: PORTS }, '1s'), serviceKind)).toBe(
    'Service "1s" is invalid: metadata.name: Invalid value: "1s": a DNS-1035 label must consist of lower case ' +
      "alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character " +
      "(e.g. 'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')",
  );
});

const stored = (spec: object): Service => validated(service(spec), serviceKind);
const changed = (before: Service, spec: object) => {
  const wanted = prepareServiceUpdate(before, service(spec) as Service);
  const checked = validated(wanted, serviceKind);
  if (typeof checked === 'string') return checked.replace('Service "s" is invalid: ', '');
  const result = validateUpdate(before, checked);
  return isLeft(result) ? result.left.message.replace('Service "s" is invalid: ', '') : checked.spec;
};

test('an update keeps the allocated IP and node ports, and drops the fields of the previous type', () => {
  const before = stored({
    type: 'NodePort',
    clusterIP: '10.96.0.9',
    ports: [{ port: 80, nodePort: 30_080 }],
  });
  expect(changed(before, { type: 'NodePort', ports: [{ port: 80, targetPort: 8080 }] })).toMatchObject({
    clusterIP: '10.96.0.9',
    clusterIPs: ['10.96.0.9'],
    ports: [{ port: 80, targetPort: 8080, nodePort: 30_080 }],
  });
  const inside = changed(before, { ...before.spec, type: 'ClusterIP' });
  expect(inside.ports).toEqual([{ port: 80, protocol: 'TCP', targetPort: 80 }]);
  expect(inside.externalTrafficPolicy).toBeUndefined();
  const named = changed(before, { ...before.spec, type: 'ExternalName', externalName: 'a.example' });
  expect(named.clusterIP).toBeUndefined();
  expect(named.clusterIPs).toBeUndefined();
});

test('an allocated cluster IP is immutable', () => {
  const before = stored({ clusterIP: '10.96.0.9', ports: PORTS });
  expect(changed(before, { clusterIP: '10.96.0.10', ports: PORTS })).toBe(
    'spec.clusterIPs[0]: Invalid value: ["10.96.0.10"]: may not change once set',
  );
  expect(changed(before, { clusterIP: 'None', ports: PORTS })).toBe(
    'spec.clusterIPs[0]: Invalid value: ["None"]: may not change once set',
  );
});

const endpoints = (subsets: object[]) => ({
  apiVersion: 'v1',
  kind: 'Endpoints',
  metadata: { name: 's' },
  subsets,
});
test.each<[object[], string]>([
  [[{}], 'subsets[0]: Required value: must specify `addresses` or `notReadyAddresses`'],
  [[{ addresses: [{ ip: 'a' }] }], `subsets[0].addresses[0].ip: Invalid value: "a": ${ADDRESS}`],
  [
    [{ addresses: [{ ip: '127.0.0.1' }] }],
    'subsets[0].addresses[0].ip: Invalid value: "127.0.0.1": may not be in the loopback range (127.0.0.0/8, ::1/128)',
  ],
  [
    [{ addresses: [{ ip: '10.0.0.1' }], ports: [{ port: 1 }, { port: 2, name: 'b' }] }],
    'subsets[0].ports[0].name: Required value',
  ],
])("rejects invalid Endpoints with Kubernetes' message (%#)", (subsets, expected) => {
  expect(String(validated(endpoints(subsets), endpointsKind)).replace('Endpoints "s" is invalid: ', '')).toBe(
    expected,
  );
});

const slice = (fields: object) => ({
  apiVersion: 'discovery.k8s.io/v1',
  kind: 'EndpointSlice',
  metadata: { name: 's' },
  addressType: 'IPv4',
  endpoints: [],
  ...fields,
});
test.each<[object, string]>([
  [
    { endpoints: [{ addresses: ['2001:db8::1'] }] },
    'endpoints[0].addresses[0]: Invalid value: "2001:db8::1": must be a valid IPv4 address',
  ],
  [
    { endpoints: [{ addresses: [] }] },
    'endpoints[0].addresses: Required value: must contain at least 1 address',
  ],
  [
    { endpoints: Array.from({ length: 1_001 }, () => ({ addresses: ['10.0.0.1'] })) },
    'endpoints: Too many: 1001: must have at most 1000 items',
  ],
  [{ ports: [{ name: 'a' }, { name: 'a' }] }, 'ports[1].name: Duplicate value: "a"'],
])("rejects an invalid EndpointSlice with Kubernetes' message (%#)", (fields, expected) => {
  const found = String(validated(slice(fields), endpointSliceKind));
  expect(found.replace('EndpointSlice.discovery.k8s.io "s" is invalid: ', '')).toBe(expected);
});
