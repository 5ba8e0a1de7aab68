// A private server keeps its port across restarts, so the kernel must not give that port to other connections.
import { once } from 'node:events';
import { createServer } from 'node:net';
import { freePort } from '../../messaging/nats-server/process.ts';

test('free ports are distinct, can be bound, and lie below node ports and ephemeral ports', async () => {
  const ports = await Promise.all(Array.from({ length: 6 }, () => freePort('127.0.0.1')));
  expect(new Set(ports).size).toBe(6);
  expect(Math.max(...ports)).toBeLessThan(30_000);
  const server = createServer().listen(ports[0], '127.0.0.1');
  await once(server, 'listening');
  server.close();
});
