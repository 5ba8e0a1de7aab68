// The proxy answers a server's pings, and pings the pod at the pace of a default nats-server.
import { memoryProxy } from '../../../support/memory-nats-proxy.ts';

const LARGE = `MSG a 1 20000\r\n${'a'.repeat(20_000)}\r\n`;

test("the proxy answers the server's ping, and neither side sees the other's answers", async () => {
  const { clock, connect } = memoryProxy();
  const { pod, server } = await connect();
  server.send('PING\r\n');
  pod.send('PONG\r\n');
  await clock.advance(0);
  expect([pod.text, server.text]).toEqual(['', 'PONG\r\n']);
});

test('a ping before the login gets no answer, which the server would take for a violation', async () => {
  const { clock, connect, open, servers } = memoryProxy();
  (await connect()).pod.send(null);
  const { pod, served } = open();
  await served;
  const server = servers[0]!.peers[1]!;
  pod.take();
  server.send('PING\r\n');
  await clock.advance(130_000);
  expect([pod.text, server.text, servers[0]!.dials]).toEqual(['', '', 2]);
});

test("a pod gets the server's answer to its own ping, and not that to the proxy's", async () => {
  const { clock, connect, servers } = memoryProxy();
  const { pod, server } = await connect();
  servers[0]!.answersPings = false;
  pod.send('PING\r\n');
  await clock.advance(1_500);
  pod.send('PING\r\n');
  await clock.advance(0);
  expect([pod.text, server.text]).toEqual(['', 'PING\r\n'.repeat(3)]);
  const seen = [];
  for (let count = 0; count < 3; count += 1) {
    server.send('PONG\r\n');
    await clock.advance(0);
    seen.push(pod.take());
  }
  expect(seen).toEqual(['PONG\r\n', '', 'PONG\r\n']);
});

test.each([
  [false, 120_000],
  [true, 6_000],
])('a silent pod is stale after two unanswered pings (for actors: %s)', async (isForActors, intervalMs) => {
  const { clock, connect, proxy } = memoryProxy();
  const { pod, server } = await connect('pod', { isForActors });
  await clock.advance(intervalMs);
  expect(pod.take()).toBe('PING\r\n');
  pod.send('PONG\r\n');
  await clock.advance(3 * intervalMs - 1);
  expect([pod.take(), pod.isClosed]).toEqual(['PING\r\nPING\r\n', false]);
  await clock.advance(1);
  expect([pod.take(), pod.isClosed, server.isClosed]).toEqual(["-ERR 'Stale Connection'\r\n", true, true]);
  expect(proxy.trafficOf('pod')!.lost).toMatchObject({
    by: 'node',
    reason: 'the program did not answer pings',
  });
  expect(clock.armed).toBe(0);
});

test('a pod is not stale while the server takes nothing from it', async () => {
  const { clock, connect } = memoryProxy();
  const { pod, server } = await connect('pod', { isForActors: true });
  server.block();
  pod.send(`PUB a 20000\r\n${'a'.repeat(20_000)}\r\n`);
  await clock.advance(30_000);
  expect([pod.text, pod.isClosed]).toEqual(['', false]);
});

test('the server gets answers while its pings wait behind messages for a blocked pod', async () => {
  const { clock, connect } = memoryProxy();
  const { pod, server } = await connect();
  await clock.advance(500);
  expect(server.text).toBe('');
  pod.block();
  server.send(LARGE);
  await clock.advance(5_000);
  expect(server.take()).toBe('PONG\r\n'.repeat(10));
  pod.send('PUB a 2\r\n1');
  await clock.advance(5_000);
  pod.send('2\r\n');
  await clock.advance(0);
  expect(server.take()).toBe('PUB a 2\r\n12\r\nPONG\r\n');
});
