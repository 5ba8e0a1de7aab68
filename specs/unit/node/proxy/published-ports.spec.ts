// The ports that a node's container publishes lead to load balancers.

import type { PortRoute } from '../../../../actors/node/ports/proxy.ts';
import { publishedPortConflicts, withPublishedPorts } from '../../../../drivers/network/published-ports.ts';
import { route, routesOf } from '../../../support/packet-rules.ts';

const balanced = (name: string, more: Partial<PortRoute> = {}) =>
  route({ id: `default/${name}/tcp/80`, protocol: 'tcp', port: 80, balancerIPs: ['198.19.0.1'], ...more });

function nodeWith(ports: readonly string[]) {
  let written: PortRoute[] = [];
  const rules = withPublishedPorts(
    {
      reconcile: async (_cidr, routes) => {
        written = [...routes.values()];
        return [];
      },
      isIntact: async () => true,
    },
    ports,
  );
  return async (...routes: PortRoute[]) => {
    await rules.reconcile('10.244.0.0/24', routesOf(...routes));
    return written.slice(routes.length);
  };
}

test('a published port becomes a node port of the first load balancer that has it', async () => {
  const added = nodeWith(['80/tcp']);
  const first = balanced('a');
  const copies = await added(first, balanced('b'));
  expect(copies).toMatchObject([{ nodePort: 80, balancerIPs: [], targets: first.targets }]);
  expect([copies[0]!.id, copies[0]!.clusterIP]).toEqual(['default/a/tcp/80/published', undefined]);
  expect((await added(first))[0]).toBe(copies[0]);
});

test('a new load balancer does not take the port from an older one', async () => {
  const old = balanced('site', { createdAt: '2027-01-01T00:00:00Z' });
  const copies = await nodeWith(['80/tcp'])(balanced('aaa', { createdAt: '2027-01-02T00:00:00Z' }), old);
  expect(copies.map(({ id }) => id)).toEqual(['default/site/tcp/80/published']);
});

test.each<[string, PortRoute[]]>([
  ['another port', [balanced('a', { port: 81 })]],
  ['another protocol', [balanced('a', { protocol: 'udp' })]],
  ['no address', [balanced('a', { balancerIPs: [] })]],
  ['source ranges', [balanced('a', { isRestricted: true })]],
  ['a port that is a node port', [balanced('a'), balanced('b', { port: 81, nodePort: 80 })]],
])('a Service with %s gets no published port', async (_case, routes) => {
  expect(await nodeWith(['80/tcp'])(...routes)).toEqual([]);
});

test('each load balancer that another Service keeps from a published port is told which', () => {
  const old = balanced('site', { createdAt: '2027-01-01T00:00:00Z', nodePort: 30080 });
  const createdAt = '2027-01-02T00:00:00Z';
  const routes = routesOf(
    balanced('aaa', { createdAt }),
    old,
    balanced('b', { id: 'shop/b/tcp/30080', port: 30080 }),
    balanced('own', { id: 'default/own/tcp/30081', port: 30081, nodePort: 30081 }),
  );
  expect(Object.fromEntries(publishedPortConflicts(routes, ['80/tcp', '30080/tcp', '30081/tcp']))).toEqual({
    'default/aaa': expect.stringMatching(/^the published port 80\/tcp leads to Service default\/site: /),
    'shop/b': expect.stringMatching(/^the published port 30080\/tcp leads to Service default\/site: /),
  });
  expect(publishedPortConflicts(routes, ['443/tcp']).size).toBe(0);
  const advised = routesOf(old, balanced('aaa', { createdAt, nodePort: 30082 }));
  expect(publishedPortConflicts(advised, ['80/tcp', '30082/tcp']).size).toBe(0);
});
