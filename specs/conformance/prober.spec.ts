// Conformance spec for the Prober adapters: responses, failure messages and connection cleanup.
import { MAX_PROBE_BODY_BYTES } from '../../actors/node/ports/prober.ts';
import { type ProberWorld, realWorld, simulatedWorld } from '../support/prober-worlds.ts';
import { selectSides } from '../support/sides.ts';

describe.each(
  selectSides([
    ['simulated', simulatedWorld],
    ['real', realWorld],
  ] as const),
)('prober: %s', (name, createWorld) => {
  let world: ProberWorld;
  beforeAll(async () => {
    world = await createWorld();
  });
  afterAll(() => world.remove());

  const http = (path: string, more: object = {}) =>
    world.prober.http({
      scheme: 'HTTP',
      host: world.host,
      port: world.ports.http,
      path,
      headers: [],
      timeoutMs: 30_000,
      ...more,
    });
  const at = (port: number, timeoutMs = 30_000) => ({ host: world.host, port, timeoutMs });

  test.each([200, 204, 399, 404, 503])('HTTP: returns the status %d', async (status) => {
    expect(await http(`/status/${status}`)).toMatchObject({ status });
  });

  test('HTTP: sends the query string and headers', async () => {
    const response = await http('/echo?a=1', { headers: [{ name: 'X-Given', value: 'yes' }] });
    expect(response).toEqual({ status: 200, body: '/echo?a=1 yes' });
  });

  test('HTTPS: does not verify the certificate', async () => {
    expect(await http('/status/200', { scheme: 'HTTPS', port: world.ports.https })).toMatchObject({
      status: 200,
    });
  });

  test('HTTP: follows at most 10 redirects on the same host', async () => {
    expect(await http('/moved')).toMatchObject({ status: 204 });
    const { host, ports } = world;
    expect(await http('/round')).toEqual({
      failure: `Get "http://${host}:${ports.http}/round": stopped after 10 redirects`,
    });
  });

  test('HTTP: truncates a long body at the limit', async () => {
    const response = (await http('/long')) as { body: string };
    expect(response.body.length).toBe(MAX_PROBE_BODY_BYTES);
  });

  test('HTTP: reports a timeout and a refused connection', async () => {
    const { host, ports } = world;
    expect(await http('/slow', { timeoutMs: 100 })).toEqual({
      failure:
        `Get "http://${host}:${ports.http}/slow": ` +
        'context deadline exceeded (Client.Timeout exceeded while awaiting headers)',
    });
    expect(await http('/', { port: ports.closed })).toEqual({
      failure: `Get "http://${host}:${ports.closed}/": dial tcp ${host}:${ports.closed}: connect: connection refused`,
    });
  });

  test('TCP: succeeds for an open port and fails for a closed one', async () => {
    const { host, ports, prober } = world;
    expect(await prober.tcp(at(ports.http))).toBeUndefined();
    expect(await prober.tcp(at(ports.unresponsive))).toBeUndefined();
    expect(await prober.tcp(at(ports.closed))).toEqual({
      failure: `dial tcp ${host}:${ports.closed}: connect: connection refused`,
    });
  });

  test('gRPC: returns the serving status of a service', async () => {
    const { ports, prober } = world;
    expect(await prober.grpc({ ...at(ports.grpc), service: '' })).toEqual({ serving: 'SERVING' });
    expect(await prober.grpc({ ...at(ports.grpc), service: 'ill' })).toEqual({ serving: 'NOT_SERVING' });
  });

  test('gRPC: reports a connection failure for a server that does not speak gRPC', async () => {
    const { ports, prober } = world;
    for (const port of [ports.http, ports.closesEarly]) {
      const response = await prober.grpc({ ...at(port), service: '' });
      expect(response).toEqual({ failure: expect.stringMatching(/^error: failed to connect service at /) });
    }
  });

  test('gRPC: reports a timeout and a refused connection', async () => {
    const { host, ports, prober } = world;
    expect(await prober.grpc({ ...at(ports.unresponsive, 300), service: '' })).toEqual({
      failure: 'timeout: health rpc did not complete within 0.3s',
    });
    expect(await prober.grpc({ ...at(ports.closed), service: '' })).toEqual({
      failure:
        `error: failed to connect service at "${host}:${ports.closed}": ` +
        `dial tcp ${host}:${ports.closed}: connect: connection refused`,
    });
  });

  test('leaves no connection open', async () => {
    for (let n = 0; n < 50; n += 1)
      await Promise.all([http('/status/200'), world.prober.tcp(at(world.ports.http))]);
    const until = performance.now() + 30_000;
    while (world.connections() > 0 && performance.now() < until)
      await new Promise((resolve) => setImmediate(resolve));
    expect([name, world.connections()]).toEqual([name, 0]);
  });
});
