// The handler behind real sockets, under `node:http`, Express and Hono, mounted as docs/guides/frameworks.md shows.
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import * as http2 from 'node:http2';
import type { AddressInfo } from 'node:net';
import { Duplex, Readable } from 'node:stream';
import { json } from 'node:stream/consumers';
import { getRequestListener } from '@hono/node-server';
import express from 'express';
import { Hono } from 'hono';
import { type App, type Handler, serve, toNodeListener } from 'troupe/actors';
import { READER_LIMITS } from '../../../library/http/event-stream.ts';
import { poll } from '../../../messaging/retry.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { injectLimits } from '../../support/limits.ts';
import { Cart, snapshotsIn } from './cart.ts';
import { eventually } from './site.ts';

const SERVERS: Record<string, (handler: Handler) => RequestListener> = {
  'node:http': toNodeListener,
  Express: (handler) => express().use('/actors', toNodeListener(handler)),
  'Express with a body parser': (handler) =>
    express()
      .use(express.json({ limit: '1mb' }))
      .use('/actors', toNodeListener(handler)),
  Hono: (handler) => {
    const hono = new Hono().all('/actors/*', (context) => handler(context.req.raw));
    return getRequestListener(hono.fetch, { overrideGlobalObjects: false });
  },
};

let app: App;
let server: Server;

beforeAll(async () => {
  app = await serve({ kinds: [Cart] });
});
afterEach(() => {
  server?.close();
  server?.closeAllConnections();
});
afterAll(() => app.close());

test.each(Object.keys(SERVERS))('%s serves events, streams and refusals', async (name) => {
  const login = () =>
    new Response('log in', {
      status: 401,
      headers: [
        ['set-cookie', 'a=1'],
        ['set-cookie', 'b=2'],
      ],
    });
  const handler = app.handler({
    authorize: (request) => request.headers.get('cookie') === 'user=ada' || login(),
    limits: { streams: 1 },
  });
  server = createServer(SERVERS[name]!(handler));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const id = `${name}/é`;
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/actors/carts/${encodeURIComponent(id)}`;
  const headers = { cookie: 'user=ada', 'content-type': 'application/json', 'idempotency-key': 'k' };
  const post = (event: object) =>
    fetch(`${url}/send`, { method: 'POST', headers, body: JSON.stringify(event) });

  const refused = await fetch(url);
  expect([refused.status, refused.headers.getSetCookie(), await refused.text()]).toEqual([
    401,
    ['a=1', 'b=2'],
    'log in',
  ]);
  const stream = snapshotsIn(await fetch(`${url}/watch`, { headers }));
  expect((await stream.next()).context).toEqual({ cents: 0 });
  for (const _ of [1, 2])
    expect(await (await post({ type: 'add', cents: 4 })).json()).toEqual({ handled: true });
  expect((await stream.next()).context).toEqual({ cents: 4 });
  expect(await app.actor(Cart, id).ask({ type: 'total' })).toBe(4);
  expect((await post({ type: 'note', text: 'x'.repeat(70_000) })).status).toBe(413);

  // A client that leaves frees its stream.
  expect((await fetch(`${url}/watch`, { headers })).status).toBe(429);
  await stream.cancel();
  const policy = { clock: systemClock(), delayMs: 20, withinMs: 60_000 };
  expect(await poll(policy, undefined, async () => (await fetch(`${url}/watch`, { headers })).ok)).toBe(true);
});

async function listen(listener: RequestListener) {
  server = createServer(listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (path: string, init = {}) =>
    fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"type":"add","cents":1}',
      ...init,
    });
}

const FORMS = {
  'the handler': (handler: Handler) => toNodeListener(handler),
  'a function around the handler': (handler: Handler) => toNodeListener((request) => handler(request)),
};

describe.each(Object.entries(FORMS))('with %s', (_, listenerOf) => {
  test('a body that a framework has kept for itself gets an error that says what to write', async () => {
    const listener = listenerOf(app.handler({ authorize: () => true }));
    const post = await listen(async (request, response) => {
      const body = await json(request);
      listener(request.url!.includes('passed') ? Object.assign(request, { body }) : request, response);
    });
    const kept = await post('/actors/carts/kept/send');
    expect([kept.status, ((await kept.json()) as any).message]).toEqual([
      400,
      expect.stringContaining('Object.assign(request.raw, { body: request.body })'),
    ]);
    expect(await (await post('/actors/carts/passed/send')).json()).toEqual({ handled: true });
    expect((await post('/actors/carts/passed/send', { headers: {} })).status).toBe(415);
    expect(() => listener({ raw: {} } as never, { raw: {} } as never)).toThrow('reply.hijack().raw');
  });

  test('a body arrives in parts, also after a framework has paused it', async () => {
    const listener = listenerOf(app.handler({ authorize: () => true, limits: { bodyBytes: 30 } }));
    const post = await listen((request, response) => setImmediate(listener, request.pause(), response));
    const inParts = (...parts: string[]) =>
      post('/actors/carts/parts/send', {
        duplex: 'half',
        body: Readable.from(parts.map((part) => Buffer.from(part))),
      });
    expect((await inParts('{"type":', '"add",', '"cents":1}')).status).toBe(200);
    expect((await inParts('{"type":', '"add",', ' '.repeat(20), '"cents":1}')).status).toBe(413);
  });

  test('authorize gets a Request that can be copied, and whose signal aborts when the caller leaves', async () => {
    const leave = new AbortController();
    const seen: unknown[] = [];
    const authorize = async (request: Request) => {
      const copy = new Request(request, { body: '' });
      seen.push(copy.method, copy.headers.get('content-type'), request.signal.aborted);
      leave.abort();
      await once(request.signal, 'abort');
      seen.push('left');
      return false;
    };
    const post = await listen(listenerOf(app.handler({ authorize })));
    await expect(post('/actors/carts/left/send', { signal: leave.signal })).rejects.toThrow('aborted');
    await eventually(() => expect(seen).toEqual(['POST', 'application/json', false, 'left']));
  });

  test('an event whose body is cut off is not sent, though it is valid JSON', async () => {
    const authorize = jest.fn(() => true);
    const listener = listenerOf(app.handler({ authorize }));
    const socket = new Duplex({ read() {}, write: (_part, _encoding, done) => done() });
    server = createServer(listener);
    server.emit('connection', socket);
    const head = 'Host: localhost\r\nContent-Type: application/json\r\nContent-Length: 99';
    const arrived = once(server, 'request');
    socket.push(`POST /actors/carts/cut/send HTTP/1.1\r\n${head}\r\n\r\n{"type":"pay"}`);
    const [, response] = await arrived;
    socket.destroy();
    await eventually(() => expect(response.statusCode).toBe(400));
    expect(authorize).not.toHaveBeenCalled();
  });
});

test.each([
  ['/api/actors', undefined],
  ['/actors/v1', undefined],
  ['/actors', '/api/actors'],
  ['', undefined],
])('Express under the prefix "%s" names the basePath that works', async (prefix, wrong) => {
  let listener = toNodeListener(app.handler({ authorize: () => true, basePath: wrong }));
  const post = await listen(express().use(prefix || '/', (request, response) => listener(request, response)));
  const missed = await post(`${prefix}/carts/prefix/send`);
  const basePath = /basePath: '(.*)'/.exec(((await missed.json()) as any).message)?.[1];
  expect([missed.status, basePath]).toEqual([404, prefix || '/']);
  listener = toNodeListener(app.handler({ authorize: () => true, basePath }));
  expect((await post(`${prefix}/carts/prefix/send`)).status).toBe(200);
});

test.each([
  ['node:http', 'waits in a write', 1],
  ['node:http', 'has the end in its buffer', 65_536],
  ['Hono', 'waits in a write', 1],
])('%s closes the connection of a stalled reader while it %s', async (name, _, highWaterMark) => {
  // Hono logs the error of a body.
  jest.spyOn(console, 'error').mockImplementation(() => {});
  injectLimits(READER_LIMITS, { lastReadMs: 50 });
  server = createServer(SERVERS[name]!(app.handler({ authorize: () => true, limits: { streamMs: 2_000 } })));
  // No write completes, as when the buffers of the network are full.
  const write = jest.fn();
  const socket = new Duplex({ read() {}, write, highWaterMark }).on('error', () => {});
  server.emit('connection', socket);
  socket.push('GET /actors/carts/stalled/watch HTTP/1.1\r\nHost: localhost\r\n\r\n');
  // Hono writes its first messages without waiting.
  await eventually(() => expect(write).toHaveBeenCalled());
  await app.actor(Cart, 'stalled').send({ type: 'add', cents: 1 });
  await eventually(() => expect(socket.destroyed).toBe(true));
  expect(`${write.mock.calls[0][0]}`).toContain('200 OK');
});

test('over HTTP/2, authorize sees the host, and a closed stream is released', async () => {
  const warning = jest.spyOn(process, 'emitWarning');
  const authorize = ({ url, headers }: Request) =>
    new URL(url).host === 'shop.test' && headers.get('host') === 'shop.test';
  const own = http2.createServer(toNodeListener(app.handler({ authorize, limits: { streams: 1 } })));
  await once(own.listen(0, '127.0.0.1'), 'listening');
  const session = http2.connect(`http://127.0.0.1:${(own.address() as AddressInfo).port}`);
  const request = async (path: string, body?: string) => {
    const headers = {
      ':authority': 'shop.test',
      ':path': `/actors/carts/h2/${path}`,
      'content-type': 'application/json',
    };
    const stream = session.request({ ...headers, ':method': body ? 'POST' : 'GET' });
    if (body) stream.end(body);
    return { stream, status: (await once(stream, 'response'))[0][':status'] };
  };
  try {
    const { stream } = await request('watch');
    expect(`${await once(stream, 'data')}`).toContain('"cents":0');
    expect(await json((await request('send', '{"type":"pay"}')).stream)).toEqual({ handled: true });
    expect((await request('watch')).status).toBe(429);
    stream.close(http2.constants.NGHTTP2_CANCEL);
    const policy = { clock: systemClock(), delayMs: 20, withinMs: 10_000 };
    expect(await poll(policy, undefined, async () => (await request('watch')).status === 200)).toBe(true);
    expect((await request('send', 'x'.repeat(70_000))).status).toBe(413);
    expect(warning).not.toHaveBeenCalled();
  } finally {
    session.destroy();
    own.close();
  }
});
