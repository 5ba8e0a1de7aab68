// Compiles a Service and its EndpointSlices into port routes: which endpoints get traffic, and which problems are
// reported.
import { compileServiceRoutes } from '../../../../actors/node/agent/network/proxy/compile.ts';
import { RouteTable } from '../../../../actors/node/agent/network/proxy/route-table.ts';
import type { EndpointSlice } from '../../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../../schemas/service/kind.ts';
import type { ServiceSpec, ServiceStatus } from '../../../../schemas/service/spec.ts';
import { portRoute } from '../../../support/port-routes.ts';

type Spec = Partial<ServiceSpec>;

function service(
  spec: Spec = {},
  more: { name?: string; labels?: object; status?: ServiceStatus } = {},
): Service {
  const { name = 'web', labels, status } = more;
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default', ...(labels && { labels: labels as Record<string, string> }) },
    spec: { type: 'ClusterIP', clusterIP: '10.96.0.20', ports: [{ port: 80 }], ...spec },
    ...(status && { status }),
  };
}

interface EndpointSpec {
  ip: string;
  node?: string;
  ready?: boolean;
  serving?: boolean;
  terminating?: boolean;
  /** Topology hints: the zone and the node that should prefer this endpoint. */
  zone?: string;
  forNode?: string;
}

function slice(
  endpoints: EndpointSpec[],
  ports: EndpointSlice['ports'] = [{ name: '', port: 8080, protocol: 'TCP' }],
): EndpointSlice {
  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'web-1', namespace: 'default' },
    addressType: 'IPv4',
    endpoints: endpoints.map(({ ip, node = 'n1', zone, forNode, ...conditions }) => ({
      addresses: [ip],
      nodeName: node,
      conditions,
      hints: {
        ...(zone && { forZones: [{ name: zone }] }),
        ...(forNode && { forNodes: [{ name: forNode }] }),
      },
    })),
    ports,
  };
}

const ips = (spec: Spec, endpoints: EndpointSpec[], zone?: string) => {
  const [route] = compileServiceRoutes(service(spec), [slice(endpoints)], 'n1', zone).routes;
  return { targets: route!.targets.map(({ ip }) => ip), local: route!.local.map(({ ip }) => ip) };
};

test('routes a Service port to the ready endpoints of all its slices, without duplicates', () => {
  const { routes, problems } = compileServiceRoutes(
    service(),
    [slice([{ ip: '10.244.1.3', node: 'n2' }, { ip: '10.244.1.2' }]), slice([{ ip: '10.244.1.2' }])],
    'n1',
  );
  expect(problems).toEqual([]);
  expect(routes).toEqual([
    portRoute('web', {
      clusterIP: '10.96.0.20',
      targets: [
        { ip: '10.244.1.2', port: 8080, isLocal: true },
        { ip: '10.244.1.3', port: 8080, isLocal: false },
      ],
      // Filled only for a Local traffic policy.
      local: [],
    }),
  ]);
});

test('matches ports by name and protocol, with a different port number per slice', () => {
  const spec: Spec = {
    ports: [
      { name: 'a', port: 80 },
      { name: 'dns', port: 53, protocol: 'UDP' },
    ],
  };
  const first = slice(
    [{ ip: '10.244.1.2' }],
    [
      { name: 'a', port: 8080, protocol: 'TCP' },
      { name: 'dns', port: 53, protocol: 'UDP' },
    ],
  );
  const second = slice(
    [{ ip: '10.244.1.3' }],
    [
      { name: 'a', port: 9090, protocol: 'TCP' },
      { name: 'dns', port: 53 },
    ],
  );
  const { routes } = compileServiceRoutes(service(spec), [first, second], 'n1');
  const found = routes.map(({ id, targets }) => [id, targets.map(({ ip, port }) => `${ip}:${port}`)]);
  expect(found).toEqual([
    ['default/web/tcp/80', ['10.244.1.2:8080', '10.244.1.3:9090']],
    ['default/web/udp/53', ['10.244.1.2:53']],
  ]);
});

test.each<[string, EndpointSpec[], string[]]>([
  ['ready', [{ ip: '10.244.1.2' }, { ip: '10.244.1.3', ready: false }], ['10.244.1.2']],
  [
    'terminating, while others are ready',
    [{ ip: '10.244.1.2' }, { ip: '10.244.1.3', ready: false, serving: true, terminating: true }],
    ['10.244.1.2'],
  ],
  [
    'terminating, when none is ready',
    [
      { ip: '10.244.1.2', ready: false, serving: false, terminating: true },
      { ip: '10.244.1.3', ready: false, serving: true, terminating: true },
    ],
    ['10.244.1.3'],
  ],
  [
    'published as ready but terminating, while others are not',
    [{ ip: '10.244.1.2' }, { ip: '10.244.1.3', ready: true, serving: true, terminating: true }],
    ['10.244.1.2'],
  ],
  [
    'published as ready, when all are terminating',
    [{ ip: '10.244.1.3', ready: true, serving: false, terminating: true }],
    ['10.244.1.3'],
  ],
  ['not ready and not terminating', [{ ip: '10.244.1.2', ready: false, serving: true }], []],
  ['invalid addresses', [{ ip: 'rubbish' }, { ip: '10.244.1.2; flush ruleset' }, { ip: '::1' }], []],
])('selects endpoints: %s', (_what, endpoints, targets) => {
  expect(ips({}, endpoints).targets).toEqual(targets);
});

test('a Local policy falls back to terminating local pods independently of other nodes', () => {
  const endpoints: EndpointSpec[] = [
    { ip: '10.244.1.2', ready: false, serving: true, terminating: true },
    { ip: '10.244.2.2', node: 'n2' },
  ];
  expect(ips({ internalTrafficPolicy: 'Local' }, endpoints)).toEqual({
    targets: ['10.244.2.2'],
    local: ['10.244.1.2'],
  });
  expect(ips({ internalTrafficPolicy: 'Cluster' }, endpoints)).toEqual({
    targets: ['10.244.2.2'],
    local: [],
  });
});

test.each<[string, EndpointSpec[], string | undefined, string[]]>([
  [
    'endpoints in its zone',
    [
      { ip: '10.244.1.2', zone: 'east' },
      { ip: '10.244.2.2', zone: 'west' },
    ],
    'east',
    ['10.244.1.2'],
  ],
  [
    'its own endpoints over those in its zone',
    [
      { ip: '10.244.1.2', zone: 'east', forNode: 'n1' },
      { ip: '10.244.2.2', zone: 'east', forNode: 'n2' },
    ],
    'east',
    ['10.244.1.2'],
  ],
  [
    'endpoints in its zone if it has none itself',
    [
      { ip: '10.244.2.2', zone: 'east', forNode: 'n2' },
      { ip: '10.244.3.2', zone: 'west', forNode: 'n3' },
    ],
    'east',
    ['10.244.2.2'],
  ],
  [
    'no endpoint if those in its zone are not ready',
    [
      { ip: '10.244.1.2', zone: 'east', ready: false },
      { ip: '10.244.2.2', zone: 'west' },
    ],
    'east',
    ['10.244.2.2'],
  ],
  [
    'no endpoint if one has no hints',
    [{ ip: '10.244.1.2', zone: 'east' }, { ip: '10.244.2.2' }],
    'east',
    ['10.244.1.2', '10.244.2.2'],
  ],
  [
    'no endpoint before it knows its zone',
    [
      { ip: '10.244.1.2', zone: 'east' },
      { ip: '10.244.2.2', zone: 'west' },
    ],
    undefined,
    ['10.244.1.2', '10.244.2.2'],
  ],
])('with topology hints, a node prefers %s', (_what, endpoints, zone, targets) => {
  expect(ips({}, endpoints, zone).targets).toEqual(targets);
});

test('compiles external IPs, load balancer IPs, source ranges, affinity and node ports', () => {
  const spec: Spec = {
    type: 'LoadBalancer',
    externalIPs: ['198.51.100.7', 'fd00::7'],
    loadBalancerSourceRanges: [' 10.1.2.3/8', 'fd00::/8'],
    sessionAffinity: 'ClientIP',
    sessionAffinityConfig: { clientIP: { timeoutSeconds: 30 } },
    externalTrafficPolicy: 'Local',
    ports: [{ port: 80, nodePort: 30_080 }],
  };
  const ingress = [{ ip: '198.51.100.8' }, { ip: '198.51.100.9', ipMode: 'Proxy' }, { hostname: 'x' }];
  const status = { loadBalancer: { ingress } };
  expect(compileServiceRoutes(service(spec, { status }), [], 'n1').routes).toMatchObject([
    {
      externalIPs: ['198.51.100.7'],
      balancerIPs: ['198.51.100.8'],
      sourceRanges: ['10.0.0.0/8'],
      isRestricted: true,
      isOutsideLocal: true,
      affinitySeconds: 30,
      nodePort: 30_080,
      targets: [],
    },
  ]);
  expect(
    compileServiceRoutes(service({ ...spec, type: 'ClusterIP' }, { status }), [], 'n1').routes[0],
  ).toMatchObject({
    balancerIPs: [],
    isRestricted: false,
  });
  expect(
    compileServiceRoutes(service({ ...spec, type: 'ClusterIP' }), [], 'n1').routes[0],
  ).not.toHaveProperty('nodePort');
});

test.each<[string, Spec, object?]>([
  ['headless', { clusterIP: 'None' }],
  ['ExternalName', { type: 'ExternalName', externalName: 'x.example' }],
  ['handled by another proxy', {}, { labels: { 'service.kubernetes.io/service-proxy-name': 'other' } }],
  ['labeled as headless', {}, { labels: { 'service.kubernetes.io/headless': '' } }],
  ['invalidly named', {}, { name: 'web { }' }],
])('a Service that is %s has no routes', (_what, spec, more = {}) => {
  expect(compileServiceRoutes(service(spec, more), [slice([{ ip: '10.244.1.2' }])], 'n1')).toEqual({
    routes: [],
    problems: [],
  });
});

test('reports an SCTP port as unsupported', () => {
  const spec: Spec = {
    ports: [
      { name: 'a', port: 80 },
      { name: 'b', port: 81, protocol: 'SCTP' },
    ],
  };
  const { routes, problems } = compileServiceRoutes(service(spec), [], 'n1');
  expect(routes.map(({ id }) => id)).toEqual(['default/web/tcp/80']);
  expect(problems).toEqual(['spec.ports: port 81/SCTP is not routed to any pod: not supported']);
});

describe('route table', () => {
  const compiled = (name: string, spec: Spec = {}) => compileServiceRoutes(service(spec, { name }), [], 'n1');

  test("reports whether a Service's routes changed, and reuses unchanged routes", () => {
    const table = new RouteTable();
    expect(table.set('default/a', compiled('a'))).toBe(true);
    expect(table.set('default/b', compiled('b', { clusterIP: '10.96.0.21' }))).toBe(true);
    const before = table.routes();
    expect(table.set('default/a', compiled('a'))).toBe(false);
    expect(table.set('default/b', compiled('b', { clusterIP: '10.96.0.22' }))).toBe(true);
    const after = table.routes();
    expect(after.get('default/a/tcp/80')).toBe(before.get('default/a/tcp/80'));
    expect(after.get('default/b/tcp/80')).toMatchObject({ clusterIP: '10.96.0.22' });
    expect(table.set('default/b', { routes: [], problems: [] })).toBe(true);
    expect([...table.routes().keys()]).toEqual(['default/a/tcp/80']);
    expect([...table.services()]).toEqual(['default/a']);
  });

  test('gives a contested external IP or node port to one Service until that Service is deleted', () => {
    const table = new RouteTable();
    const shared: Spec = {
      type: 'NodePort',
      externalIPs: ['198.51.100.7'],
      ports: [{ port: 80, nodePort: 30_001 }],
    };
    table.set('default/b', compiled('b', { ...shared, clusterIP: '10.96.0.21' }));
    table.set('default/a', compiled('a', shared));
    const b = () => table.routes().get('default/b/tcp/80')!;
    expect(table.routes().get('default/a/tcp/80')).toMatchObject({
      externalIPs: ['198.51.100.7'],
      nodePort: 30_001,
    });
    expect(b()).toMatchObject({ externalIPs: [], clusterIP: '10.96.0.21' });
    expect(b()).not.toHaveProperty('nodePort');
    expect(b()).toBe(b());
    table.set('default/a', { routes: [], problems: [] });
    expect(b()).toMatchObject({ externalIPs: ['198.51.100.7'], nodePort: 30_001 });
  });

  test('another Service cannot use a cluster IP as an external or load balancer IP', () => {
    const table = new RouteTable();
    const ports = [{ port: 80 }, { port: 81 }];
    const evil: Spec = { clusterIP: '10.96.0.66', externalIPs: ['10.96.0.20', '198.51.100.7'], ports };
    const ingress = [{ ip: '10.96.0.20' }, { ip: '198.51.100.8' }];
    const status = { loadBalancer: { ingress } };
    const other: Spec = { type: 'LoadBalancer', clusterIP: '10.96.0.67', ports };
    table.set('attic/evil', compiled('evil', evil));
    table.set('attic/other', compileServiceRoutes(service(other, { name: 'other', status }), [], 'n1'));
    table.set('default/web', compiled('web'));
    const at = (id: string) => table.routes().get(`default/${id}`)!;
    expect(at('web/tcp/80').clusterIP).toBe('10.96.0.20');
    for (const port of [80, 81]) {
      expect(at(`evil/tcp/${port}`)).toMatchObject({
        clusterIP: '10.96.0.66',
        externalIPs: ['198.51.100.7'],
      });
      expect(at(`other/tcp/${port}`)).toMatchObject({
        clusterIP: '10.96.0.67',
        balancerIPs: ['198.51.100.8'],
      });
    }
  });

  test('a load balancer IP takes precedence on its own ports, and can be an external IP on others', () => {
    const table = new RouteTable();
    const externalIPs = ['198.51.100.8'];
    const ports = [{ port: 80 }, { port: 81 }];
    table.set('default/a', compiled('a', { clusterIP: '10.96.0.21', externalIPs, ports }));
    const status = { loadBalancer: { ingress: [{ ip: '198.51.100.8' }] } };
    const spec: Spec = { type: 'LoadBalancer', externalIPs };
    table.set('default/web', compileServiceRoutes(service(spec, { status }), [], 'n1'));
    const routes = table.routes();
    expect(routes.get('default/web/tcp/80')).toMatchObject({ balancerIPs: externalIPs, externalIPs: [] });
    expect(routes.get('default/a/tcp/80')!.externalIPs).toEqual([]);
    expect(routes.get('default/a/tcp/81')!.externalIPs).toEqual(externalIPs);
  });
});
