// The proxy lets a pod finish its requests before it closes a connection, and before the pod gets SIGTERM.
import { memoryProxy } from '../../../support/memory-nats-proxy.ts';

const request = (id: number, reply: string) => `MSG work ${id} _INBOX.caller.${reply} 0\r\n\r\n`;
const replyTo = (reply: string) => `PUB _INBOX.caller.${reply} 0\r\n\r\n`;
const OPTIONS = { withinMs: 15_000 };

afterEach(() => jest.restoreAllMocks());

/** A pod with the queue subscription 1, and the ordinary subscription 2. */
async function service(options = {}) {
  const world = memoryProxy();
  const { clock } = world;
  jest.spyOn(performance, 'now').mockImplementation(() => clock.monotonic());
  const { pod, server } = await world.connect('pod', options);
  pod.send('SUB work q 1\r\nSUB work 2\r\n');
  await clock.advance(0);
  server.take();
  /** Returns a function that lets time pass, and says whether `work` has ended. */
  const follow = (work: Promise<void>) => {
    let isDone = false;
    void work.then(() => (isDone = true));
    return (ms = 0) => clock.advance(ms).then(() => isDone);
  };
  const receive = (text: string) => {
    server.send(text);
    return clock.advance(0);
  };
  return { ...world, pod, server, follow, receive };
}

test('a pod that owes nothing leaves its queue groups at once, and stays connected', async () => {
  const { clock, proxy, pod, server, follow } = await service();
  expect(await follow(proxy.drain('pod', OPTIONS))()).toBe(true);
  expect([server.take(), pod.text, pod.isClosed]).toEqual(['UNSUB 1\r\nPING\r\nPING\r\n', '', false]);
  expect(proxy.trafficOf('pod')!.subscriptions.map(({ isOpen }) => isOpen)).toEqual([false, true]);
  for (const uid of ['pod', 'unknown']) expect(await follow(proxy.drain(uid, OPTIONS))()).toBe(true);
  await clock.advance(100);
  expect([server.text, clock.armed]).toEqual(['', 1]);
});

test('a request that was under way is awaited, until the server has all of its reply', async () => {
  const { proxy, pod, servers, follow, receive } = await service();
  servers[0]!.answersPings = false;
  const isDoneAfter = follow(proxy.drain('pod', OPTIONS));
  expect(await isDoneAfter(100)).toBe(false);
  servers[0]!.answersPings = true;
  await receive(`${request(1, 'a')}PONG\r\n`);
  expect([await isDoneAfter(5_000), pod.text]).toEqual([false, request(1, 'a')]);
  pod.send('PUB _INBOX.caller.a 2\r\n1');
  expect(await isDoneAfter(100)).toBe(false);
  pod.send('2\r\n');
  expect(await isDoneAfter()).toBe(true);
});

test('requests that arrive later on other subscriptions do not prolong the wait', async () => {
  const { proxy, pod, follow, receive } = await service();
  await receive(request(2, 'a'));
  const isDoneAfter = follow(proxy.drain('pod', OPTIONS));
  expect(await isDoneAfter(100)).toBe(false);
  await receive(request(2, 'b'));
  pod.send(replyTo('a'));
  expect(await isDoneAfter(10)).toBe(true);
});

test('the wait is bounded, and leaves no timer', async () => {
  const { clock, proxy, follow, receive } = await service();
  await receive(request(1, 'a'));
  const isDoneAfter = follow(proxy.drainAll(2_000));
  expect([await isDoneAfter(1_999), await isDoneAfter(1)]).toEqual([false, true]);
  await clock.advance(10);
  expect(clock.armed).toBe(1);
});

test.each([true, false])(
  'the wait ends with the connection (the server has answered: %s)',
  async (answers) => {
    const { proxy, pod, servers, follow, receive } = await service();
    servers[0]!.answersPings = answers;
    await receive(request(1, 'a'));
    const isDoneAfter = follow(proxy.drain('pod', OPTIONS));
    await isDoneAfter(100);
    pod.send(null);
    expect(await isDoneAfter(10)).toBe(true);
  },
);

test.each([
  [false, true],
  [true, false],
])(
  'a subscription that lets requests pass owes nothing, unless it has replied (%s)',
  async (replies, isDone) => {
    const { clock, proxy, pod, follow, receive } = await service();
    await receive(request(2, 'a') + request(2, 'b'));
    if (replies) pod.send(replyTo('a'));
    await clock.advance(31_000);
    await receive(request(2, 'c'));
    expect(await follow(proxy.drain('pod', OPTIONS))(100)).toBe(isDone);
  },
);

test.each([
  ['the last replica', {}, { keepsQueues: true }],
  ["Troupe's own client", { isForActors: true }, {}],
])('%s keeps its queue groups, and finishes the requests that it has', async (_, login, options) => {
  const { proxy, pod, server, follow, receive } = await service(login);
  await receive(request(1, 'a'));
  const isDoneAfter = follow(proxy.drain('pod', { ...OPTIONS, ...options }));
  expect([await isDoneAfter(100), server.text]).toEqual([false, '']);
  pod.send(replyTo('a'));
  expect(await isDoneAfter(10)).toBe(true);
});

test('a connection closes after its drain, and a newer one stays', async () => {
  const { clock, connect, proxy, pod, server, follow, receive } = await service();
  const openAt = clock.now();
  await clock.advance(1);
  const newer = await connect();
  await receive(request(1, 'a'));
  const isDoneAfter = follow(proxy.closeConnections('pod', openAt));
  expect([await isDoneAfter(49), server.text]).toEqual([false, '']);
  expect([await isDoneAfter(1), server.take(), pod.isClosed]).toEqual([false, 'UNSUB 1\r\nPING\r\n', false]);
  pod.send(replyTo('a'));
  expect([await isDoneAfter(10), server.text]).toEqual([true, `${replyTo('a')}PING\r\n`]);
  expect([pod, server, newer.pod].map(({ isClosed }) => isClosed)).toEqual([true, true, false]);
  await proxy.closeConnections('unknown');
});

test('a busy connection is drained after half a second, and closed in time to return before the next replica leaves', async () => {
  const { proxy, pod, server, follow, receive } = await service();
  const isDoneAfter = follow(proxy.closeConnections('pod'));
  for (let count = 0; count < 10; count += 1) {
    expect(server.text).toBe('');
    await receive(request(1, `${count}`));
    await isDoneAfter(50);
  }
  expect(server.text).toContain('UNSUB 1');
  expect([await isDoneAfter(1_499), await isDoneAfter(1), pod.isClosed]).toEqual([false, true, true]);
  expect(proxy.trafficOf('pod')!.lost!.by).toBe('node');
});

test('an only replica is out of its queue groups for just a moment before it reconnects', async () => {
  const { admit, proxy, follow, receive } = await service();
  await admit('pod', { isOnlyReplica: true });
  await receive(request(1, 'a'));
  const isDoneAfter = follow(proxy.closeConnections('pod'));
  expect([await isDoneAfter(99), await isDoneAfter(1)]).toEqual([false, true]);
});

test('a released pod loses its connections', async () => {
  const { connect, proxy, pod, server } = await service();
  const other = await connect('other');
  proxy.release('pod');
  expect([pod, server, other.pod].map(({ isClosed }) => isClosed)).toEqual([true, true, false]);
});

test('before the proxy ends, every pod leaves its queue groups', async () => {
  const { clock, connect, proxy, server, follow } = await service();
  const other = await connect('other');
  other.pod.send('SUB work q 7\r\n');
  await clock.advance(0);
  expect(await follow(proxy.drainAll(2_000))()).toBe(true);
  expect([server.text, other.server.text]).toEqual([
    expect.stringContaining('UNSUB 1'),
    expect.stringContaining('UNSUB 7'),
  ]);
});

test('a reply is awaited while any connection of the pod is open', async () => {
  const { connect, proxy, pod, follow, receive } = await service();
  const other = await connect();
  await receive(request(1, 'a'));
  const isDoneAfter = follow(proxy.drain('pod', OPTIONS));
  pod.send(null);
  expect(await isDoneAfter(100)).toBe(false);
  other.pod.send(replyTo('a'));
  expect(await isDoneAfter(10)).toBe(true);
});
