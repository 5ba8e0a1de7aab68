// A node's responses on the healthCheckNodePort of a Service.

import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { HealthChecks } from '../../../../actors/node/agent/network/health/checks.ts';
import { MemoryHealthServers } from '../../../../drivers/health/memory.ts';
import { ManualClock } from '../../../../messaging/memory/index.ts';
import { silentTrace } from '../../../../messaging/system/index.ts';
import { FakeServiceView, sliceOf } from '../../../support/fake-service-view.ts';

const PORT = 30_900;
const loadBalancer = (healthCheckNodePort = PORT) => ({
  type: 'LoadBalancer',
  externalTrafficPolicy: 'Local',
  healthCheckNodePort,
});

let clock: ManualClock;
let services: FakeServiceView;
let servers: MemoryHealthServers;
let checks: HealthChecks;
let messages: string[];

beforeEach(async () => {
  clock = new ManualClock();
  services = new FakeServiceView();
  servers = new MemoryHealthServers();
  messages = [];
  const recordEvent = (_about: unknown, { message }: { message: string }) => void messages.push(message);
  const scope = { node: 'n1', services: services.view, clock, trace: silentTrace, limits: AGENT_LIMITS };
  checks = new HealthChecks({ ...scope, recordEvent }, servers);
  services.service('web', loadBalancer());
  checks.start();
  await clock.advance(1);
});
afterEach(() => checks.stop());

test('reports the number of ready local endpoints, and 503 if there are none', async () => {
  expect(await servers.request(PORT)).toMatchObject({ status: 503 });
  const at = (nodeName: string, ip: string, ready = true) => ({
    addresses: [ip],
    nodeName,
    conditions: { ready },
  });
  services.slice(
    sliceOf('web', [at('n1', '10.244.1.2'), at('n1', '10.244.1.3', false), at('n2', '10.244.2.2')]),
  );
  expect(await servers.request(PORT)).toEqual({
    status: 200,
    headers: {
      'content-type': 'application/json',
      'x-content-type-options': 'nosniff',
      'x-load-balancing-endpoint-weight': '1',
    },
    body: '{"service":{"namespace":"default","name":"web"},"localEndpoints":1,"serviceProxyHealthy":true}',
  });
});

test('does not count a terminating pod, even if it is published as ready', async () => {
  const conditions = { ready: true, serving: true, terminating: true };
  services.slice(sliceOf('web', [{ addresses: ['10.244.1.2'], nodeName: 'n1', conditions }]));
  expect(await servers.request(PORT)).toMatchObject({ status: 503 });
});

test('closes the port when the Service no longer needs it or the checks stop', async () => {
  services.service('web', { ...loadBalancer(), externalTrafficPolicy: 'Cluster' });
  await clock.advance(1);
  expect(await servers.request(PORT)).toBeUndefined();
  services.service('web', loadBalancer(PORT + 1));
  await clock.advance(1);
  expect(await servers.request(PORT + 1)).toMatchObject({ status: 503 });
  await checks.stop();
  expect(await servers.request(PORT + 1)).toBeUndefined();
});

test('records one Event if the port is in use, and serves it once it is free', async () => {
  const other = await servers.open(PORT + 1, () => ({ status: 200, headers: {}, body: 'other' }));
  services.service('api', loadBalancer(PORT + 1));
  await clock.advance(10_000);
  expect(messages).toEqual([
    `Cannot serve load balancer health checks: cannot listen on port ${PORT + 1}: address already in use`,
  ]);
  await other.close();
  await clock.advance(60_000);
  expect(await servers.request(PORT + 1)).toMatchObject({ status: 503 });
});
