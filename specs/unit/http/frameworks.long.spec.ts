// The handler behind real sockets, under `node:http`, Express and Hono, mounted as docs/guides/http.md shows.
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import express from 'express';
import { Hono } from 'hono';
import { type App, type Handler, serve, toNodeListener } from 'troupe/actors';
import { poll } from '../../../messaging/retry.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { Cart, snapshotsIn } from './cart.ts';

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
  server.close();
  server.closeAllConnections();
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
