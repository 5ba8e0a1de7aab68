// Conformance spec for the PodRequests adapters: requests, responses, error messages and connection cleanup.
import { spawn } from 'node:child_process';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { type AddressInfo, createServer as createTcp, type Server, type Socket } from 'node:net';
import type { PodRequests } from '../../actors/node/ports/pod-requests.ts';
import { findServer } from '../../daemon/nats-server/index.ts';
import { memoryRequests, type PodScript } from '../../drivers/nats-proxy/memory.ts';
import { realRequests } from '../../drivers/nats-proxy/real.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import type { Clock } from '../../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { until } from '../support/real-cluster.ts';
import { selectSides } from '../support/sides.ts';

interface RequestsWorld {
  readonly requests: PodRequests;
  readonly ports: { http: number; nats: number; closesEarly: number; closed: number };
  /** The number of the adapter's pending timers and open connections. */
  open(): number;
  remove(): Promise<void>;
}

const clock = systemClock();
const bytes = (text: string) => new TextEncoder().encode(text);
const LONG = 'x'.repeat(2_000);

/** A clock that keeps its pending timers and sleeps in `open`. */
function trackingClock(open: Set<object>): Clock {
  return {
    ...clock,
    after(ms, run) {
      const timer = clock.after(ms, () => {
        open.delete(timer);
        run();
      });
      open.add(timer);
      return {
        cancel() {
          open.delete(timer);
          timer.cancel();
        },
      };
    },
    sleep(ms, signal) {
      const sleep = clock.sleep(ms, signal);
      open.add(sleep);
      return sleep.finally(() => open.delete(sleep));
    },
  };
}

/** The response of the test pods. By default it echoes the request. */
function scripted(method: string, path: string, given: string | undefined, body: string) {
  if (path === '/missing') return { status: 404, body: 'no such page' };
  if (path === '/long') return { status: 200, body: LONG };
  return { status: 200, body: `${method} ${path} ${given} ${body}` };
}

async function simulated(): Promise<RequestsWorld> {
  const ports = { http: 1, closesEarly: 2, closed: 3, nats: 4 };
  const script: PodScript = ({ port, method, path, headers, body }) => {
    if (path === 'nobody' || (port !== ports.http && port !== ports.nats)) return undefined;
    const answer = scripted(method, path, headers['x-given'], new TextDecoder().decode(body));
    const takesMs = path.endsWith('slow') ? 60_000 : 0;
    return { ...answer, takesMs, headers: { 'content-type': 'text/plain' }, body: bytes(answer.body) };
  };
  const timers = new Set<object>();
  return {
    requests: memoryRequests(trackingClock(timers), script),
    ports,
    open: () => timers.size,
    remove: async () => {},
  };
}

async function real(): Promise<RequestsWorld> {
  const open = new Set<Socket>();
  const timers = new Set<object>();
  const http = createServer((request: IncomingMessage, response: ServerResponse) => {
    let body = '';
    request.on('data', (chunk) => {
      body += chunk;
    });
    request.on('end', () => {
      const { method = '', url = '', headers } = request;
      if (url === '/slow') return;
      const answer = scripted(method, url, headers['x-given'] as string | undefined, body);
      response.writeHead(answer.status, { 'content-type': 'text/plain' }).end(answer.body);
    });
  });
  const closesEarly = createTcp((socket) => socket.resume().end());
  const closed = createTcp();
  const servers: Server[] = [http, closesEarly, closed];
  const ports = await Promise.all(
    servers.map((server) => {
      server.on('connection', (socket: Socket) => {
        open.add(socket);
        socket.on('close', () => open.delete(socket));
        socket.on('error', () => {});
      });
      return new Promise<number>((resolve) =>
        server.listen(0, '127.0.0.1', () => resolve((server.address() as AddressInfo).port)),
      );
    }),
  );
  await new Promise((resolve) => closed.close(resolve));
  const nats = await natsPod();
  return {
    requests: realRequests(trackingClock(timers)),
    ports: { http: ports[0]!, closesEarly: ports[1]!, closed: ports[2]!, nats: nats.port },
    open: () => open.size + timers.size,
    async remove() {
      await nats.remove();
      for (const socket of open) socket.destroy();
      await Promise.all([http, closesEarly].map((server) => new Promise((resolve) => server.close(resolve))));
    },
  };
}

/** Starts a NATS server with a subscriber, which plays a pod. */
async function natsPod(): Promise<{ port: number; remove(): Promise<void> }> {
  const free = createTcp();
  await new Promise<void>((resolve) => free.listen(0, '127.0.0.1', resolve));
  const { port } = free.address() as AddressInfo;
  await new Promise((resolve) => free.close(resolve));
  const server = spawn(findServer(process.env), ['-a', '127.0.0.1', '-p', String(port)], { stdio: 'ignore' });
  const ended = new Promise((resolve) => server.once('exit', resolve));
  const options = { name: 'pod', clock, random: systemRandom(), trace: silentTrace };
  const { bus, close } = await until('the pod takes connections', () =>
    connectNats({ servers: `nats://127.0.0.1:${port}`, ...options }).catch(() => undefined),
  );
  const listen = (subject: string) =>
    bus.subscribe(subject, (message) => {
      if (subject === 'slow') return;
      const given = message.headers['x-given'];
      const { body } = scripted('NATS', subject, given, new TextDecoder().decode(message.data));
      message.respond(bytes(body), { 'content-type': 'text/plain' });
    });
  for (const subject of ['echo', 'slow']) listen(subject);
  await bus.flush();
  return {
    port,
    async remove() {
      await close();
      server.kill();
      await ended;
    },
  };
}

describe.each(
  selectSides([
    ['simulated', simulated],
    ['real', real],
  ] as const),
)('pod requests: %s', (_name, createWorld) => {
  let world: RequestsWorld;
  beforeAll(async () => {
    world = await createWorld();
  });
  afterAll(() => world.remove());

  const send = async (path: string, more: object = {}) => {
    const { status, headers, body } = await world.requests.request({
      host: '127.0.0.1',
      port: world.ports.http,
      method: 'GET',
      path,
      headers: {},
      body: new Uint8Array(),
      timeoutMs: 10_000,
      maxBytes: 1_000_000,
      ...more,
    });
    return [status, headers['content-type'], new TextDecoder().decode(body)];
  };

  test('sends the method, path, headers and body, and returns the status, headers and body', async () => {
    const more = { method: 'PUT', headers: { 'x-given': 'yes' }, body: bytes('hello') };
    expect(await send('/echo?a=1', more)).toEqual([200, 'text/plain', 'PUT /echo?a=1 yes hello']);
    expect(await send('/missing')).toEqual([404, 'text/plain', 'no such page']);
  });

  test('sends a request to a pod that runs a NATS server and returns the reply', async () => {
    const { nats, closed } = world.ports;
    const message = (subject: string, more: object = {}) =>
      world.requests.ask({
        host: '127.0.0.1',
        port: nats,
        subject,
        headers: { 'x-given': 'yes' },
        body: bytes('hello'),
        timeoutMs: 10_000,
        maxBytes: 1_000,
        ...more,
      });
    const { headers, body } = await message('echo');
    expect([headers, new TextDecoder().decode(body)]).toEqual([
      { 'content-type': 'text/plain' },
      'NATS echo yes hello',
    ]);
    await expect(message('echo', { maxBytes: 5 })).rejects.toMatchObject({ code: 'TOO_LARGE' });
    await expect(message('slow', { timeoutMs: 300 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    await expect(message('nobody')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await expect(message('echo', { port: closed })).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });

  test('fails with TOO_LARGE if the response exceeds the limit', async () => {
    expect((await send('/long', { maxBytes: LONG.length }))[2]).toBe(LONG);
    await expect(send('/long', { maxBytes: LONG.length - 1 })).rejects.toMatchObject({
      code: 'TOO_LARGE',
      message: `the response from the pod at 127.0.0.1:${world.ports.http} exceeds ${LONG.length - 1} bytes`,
    });
  });

  test('reports a timeout, a refused connection and a closed connection', async () => {
    await expect(send('/slow', { timeoutMs: 50 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: `the pod at 127.0.0.1:${world.ports.http} did not respond within 50 ms`,
    });
    const { closed, closesEarly } = world.ports;
    await expect(send('/', { port: closed })).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: `the request to the pod at 127.0.0.1:${closed} failed: ECONNREFUSED`,
    });
    await expect(send('/', { port: closesEarly })).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });

  test('leaves no timer or connection behind', async () => {
    await send('/echo', { timeoutMs: 60_000 });
    await expect(send('/slow', { timeoutMs: 50 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    const until = clock.monotonic() + 30_000;
    while (world.open() > 0 && clock.monotonic() < until) await clock.sleep(10);
    expect(world.open()).toBe(0);
  });
});
