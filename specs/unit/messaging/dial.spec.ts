// Connection attempts to a NATS server that accepts connections but never responds, like a paused server.
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { connectNats } from '../../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../../messaging/system/index.ts';

let server: Server;
let servers: string;

beforeEach(async () => {
  server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  servers = `127.0.0.1:${(server.address() as AddressInfo).port}`;
});

afterEach(() => server.close());

const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };

test('a connection attempt that times out closes its socket', async () => {
  const accepted = once(server, 'connection') as Promise<[Socket]>;
  const connecting = connectNats({ servers, name: 'spec', connectTimeoutMs: 100, ...ports });
  await expect(connecting).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  const [socket] = await accepted;
  socket.resume();
  await once(socket, 'close');
});

test('closing the client closes the socket of a reconnect attempt in progress', async () => {
  server.once('connection', serveHandshake);
  const nats = await connectNats({ servers, name: 'spec', ...ports });
  const reconnected = once(server, 'connection') as Promise<[Socket]>;
  connected!.destroy();
  const [socket] = await reconnected;
  socket.resume();
  const closed = once(socket, 'close');
  await nats.close();
  await closed;
});

let connected: Socket | undefined;

/** The minimal NATS server that a client needs in order to connect. */
function serveHandshake(socket: Socket): void {
  connected = socket;
  socket.write(`INFO ${JSON.stringify({ server_id: 'S', version: '2.11.0', max_payload: 1_048_576 })}\r\n`);
  socket.on('data', (bytes) => {
    if (bytes.includes('PING')) socket.write('PONG\r\n');
  });
}
