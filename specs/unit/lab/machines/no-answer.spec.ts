// The errors that real clients give for a server that is gone or silent mean "no answer yet". Other errors do not.
import { once } from 'node:events';
import { get } from 'node:http';
import { createRequire } from 'node:module';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { Client, credentials } from '@grpc/grpc-js';
import { connect as connectNats, errors as nats } from '@nats-io/transport-node';
import { Redis } from 'ioredis';
import { isNoAnswer, NoAnswerError } from '../../../../lab/machines/testing/no-answer.ts';
import { TroupeError } from '../../../../schemas/errors.ts';

const pg = createRequire(__filename)('pg');
const host = '127.0.0.1';
const TIMEOUT_MS = 50;

const SERVERS: Record<string, ((socket: Socket) => void) | undefined> = {
  refuses: undefined,
  resets: (socket) => socket.resetAndDestroy(),
  closes: (socket) => socket.end(),
  'is silent': () => {},
};

const CLIENTS: Record<string, (port: number) => Promise<unknown>> = {
  fetch: (port) => fetch(`http://${host}:${port}`, { signal: AbortSignal.timeout(TIMEOUT_MS) }),
  'node:http': (port) => once(get({ host, port, signal: AbortSignal.timeout(TIMEOUT_MS) }), 'response'),
  async pg(port) {
    const pool = new pg.Pool({ host, port, user: 'postgres', connectionTimeoutMillis: TIMEOUT_MS });
    await pool.query('SELECT 1').finally(() => pool.end());
  },
  async ioredis(port) {
    const redis = new Redis({ host, port, maxRetriesPerRequest: 0, commandTimeout: TIMEOUT_MS });
    await redis
      .on('error', () => {})
      .get('key')
      .finally(() => redis.disconnect());
  },
  gRPC: (port) =>
    new Promise((_, reject) => {
      const client = new Client(`${host}:${port}`, credentials.createInsecure(), {
        'grpc.enable_http_proxy': 0,
      });
      const same = (bytes: Buffer) => bytes;
      client.makeUnaryRequest(
        '/a/b',
        same,
        same,
        Buffer.alloc(0),
        { deadline: Date.now() + TIMEOUT_MS },
        (error) => {
          client.close();
          reject(error);
        },
      );
    }),
  NATS: (port) => connectNats({ servers: `${host}:${port}`, timeout: TIMEOUT_MS, reconnect: false }),
};

async function errorOf(client: (port: number) => Promise<unknown>, serve?: (socket: Socket) => void) {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => {}).resume());
    serve?.(socket);
  });
  await once(server.listen(0, host), 'listening');
  const { port } = server.address() as AddressInfo;
  if (!serve) await once(server.close(), 'close');
  const error = await client(port).catch((one) => one);
  for (const socket of sockets) socket.destroy();
  server.close();
  return error;
}

describe.each(Object.keys(CLIENTS))('%s', (client) => {
  test.each(Object.keys(SERVERS))('has no answer from a server that %s', async (server) => {
    const error = await errorOf(CLIENTS[client]!, SERVERS[server]);
    expect([`${error}`, isNoAnswer(error)]).toEqual([`${error}`, true]);
  });
});

test('a reply that breaks off is no answer', async () => {
  const half = (socket: Socket) =>
    socket.once('data', () => socket.end('HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf'));
  const fetched = await errorOf(async (port) => (await fetch(`http://${host}:${port}`)).text(), half);
  const reset = (socket: Socket) => socket.once('data', () => socket.resetAndDestroy());
  const piped = await errorOf((port) => {
    const socket = connect(port, host);
    socket.write('read\n');
    return text(socket);
  }, reset);
  expect([fetched, piped].map((error) => isNoAnswer(error))).toEqual([true, true]);
});

const withCode = (code: string) => Object.assign(new Error('failed'), { code });
class MongoNetworkError extends Error {}
class PoolClearedError extends MongoNetworkError {}

test.each<[unknown, boolean]>([
  [new NoAnswerError('status 503'), true],
  [new Error('the query failed', { cause: withCode('ECONNRESET') }), true],
  [new AggregateError([withCode('ECONNREFUSED'), withCode('ETIMEDOUT')]), true],
  [new nats.RequestError('failed', { cause: new nats.NoRespondersError('orders') }), true],
  [new nats.RequestError('connection disconnected'), true],
  [new TroupeError('UNAVAILABLE', 'no responders'), true],
  [withCode('57P03'), true],
  [withCode('ER_SERVER_SHUTDOWN'), true],
  [new PoolClearedError('the pool was cleared'), true],
  [new Error('the total is 9997'), false],
  [new Error('order 7 got a timeout, and its connection closed, but it was charged'), false],
  [new TypeError("Cannot read properties of undefined (reading 'total')"), false],
  [new SyntaxError('Unexpected end of JSON input'), false],
  [new AggregateError([withCode('ECONNREFUSED'), new Error('the total is 9997')]), false],
  [new TroupeError('NOT_FOUND', 'no such pod'), false],
  [withCode('42P01'), false],
  [withCode('ENOTFOUND'), false],
  [undefined, false],
  ['timeout', false],
])('that %s is no answer is %s', (error, expected) => {
  expect(isNoAnswer(error)).toBe(expected);
});
