// Which server the proxy chooses, and when it gives one up.
import { ServerWatch } from '../../../../drivers/network/nats-isolation/server-watch.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { memoryProxy, OWN_ADDRESS } from '../../../support/memory-nats-proxy.ts';

const [A, B, C] = ['10.0.0.1', '10.0.0.2', '10.0.0.3'] as const;

describe('the choice', () => {
  test.each([OWN_ADDRESS, '127.0.0.1'])('%s is preferred whenever it is up', async (own) => {
    const { connect, servers } = memoryProxy([A, B, own]);
    const chosen = [];
    for (const state of ['up', 'down', 'up'] as const) {
      servers[2]!.state = state;
      chosen.push((await connect()).id);
    }
    expect([chosen, servers.map(({ dials }) => dials)]).toEqual([
      [own, A, own],
      [1, 0, 3],
    ]);
  });

  test('a silent server costs half a second once, and one that is down nothing', async () => {
    const { clock, connect, servers } = memoryProxy([A, B, C]);
    servers[0]!.state = 'frozen';
    servers[1]!.state = 'down';
    expect([(await connect()).id, clock.monotonic()]).toEqual([C, 500]);
    expect([(await connect()).id, clock.monotonic()]).toEqual([C, 500]);
  });

  test('of two greetings, the later one is closed', async () => {
    const { clock, connect, servers } = memoryProxy([A, B]);
    const dial = servers[0]!.dial.bind(servers[0]);
    servers[0]!.dial = (...args) => clock.sleep(600).then(() => dial(...args));
    expect((await connect()).id).toBe(B);
    expect(servers.map(({ peers }) => peers[0]!.isClosed)).toEqual([true, false]);
  });

  test('a server that another has announced, or that the node expects, is tried too', async () => {
    const { clock, connect, open, proxy, servers, urls } = memoryProxy([A, B, C], 1);
    servers[0]!.info.connect_urls = [`${B}:4222`];
    await connect();
    servers[0]!.state = 'down';
    expect((await connect()).id).toBe(B);
    servers[1]!.state = 'down';
    proxy.expect({ servers: [urls[2]!] });
    proxy.setServers({ servers: [urls[0]!] });
    expect((await connect()).id).toBe(C);
    for (const url of [urls[2]!, urls[0]!]) proxy.setServers({ servers: [url] });
    const { pod, served } = open();
    await clock.until(served);
    expect(pod.text).toContain('cannot reach NATS');
  });

  test('a client waits without a greeting for a server that restarts', async () => {
    const { clock, connect, open, proxy, servers } = memoryProxy([A]);
    (await connect()).server.send(null);
    servers[0]!.state = 'down';
    const { pod, served } = open();
    await clock.advance(2_100);
    expect([pod.text, proxy.trafficOf('pod')!.lost!.reason]).toEqual([
      '',
      expect.stringContaining('ECONNREFUSED'),
    ]);
    servers[0]!.state = 'up';
    await clock.until(served);
    expect([pod.text, clock.monotonic()]).toEqual([`INFO ${JSON.stringify(servers[0]!.info)}\r\n`, 2_250]);
  });

  test.each([
    ['connect ECONNREFUSED', 18_000],
    ['unable to verify the first certificate', 0],
  ])('"%s" reaches the client after %d ms', async (reason, ms) => {
    const { clock, open, proxy, servers, urls } = memoryProxy([A]);
    proxy.setServers({ servers: urls });
    servers[0]!.dial = () => Promise.reject(new Error(reason));
    const { pod, served } = open();
    await clock.until(served);
    expect([pod.text, clock.monotonic()]).toEqual([expect.stringContaining(reason), ms]);
  });

  test('the wait for a server that is down ends with its client', async () => {
    const { clock, open, proxy, servers, urls } = memoryProxy([A]);
    proxy.setServers({ servers: urls });
    servers[0]!.state = 'down';
    const { pod, served } = open();
    await clock.advance(300);
    proxy.onRefusal = jest.fn();
    pod.socket.destroy();
    await clock.until(served);
    expect(jest.mocked(proxy.onRefusal).mock.calls).toEqual([['', expect.stringContaining('ECONNREFUSED')]]);
    expect([clock.monotonic(), servers[0]!.dials]).toEqual([300, 2]);
  });

  test('without a server, a client gets the cause and no greeting, and the node learns of it', async () => {
    const { clock, connect, open, proxy, servers, urls } = memoryProxy([A, B]);
    (await connect()).server.send(null);
    servers[0]!.state = 'down';
    servers[1]!.state = 'frozen';
    proxy.onRefusal = jest.fn();
    const { pod, served } = open();
    await clock.until(served);
    const reason = `the node cannot reach NATS: ${urls[0]}: connect ECONNREFUSED; ${urls[1]}: the server does not respond`;
    expect(proxy.onRefusal).toHaveBeenCalledWith('', reason);
    expect(pod.text).toBe(`-ERR '${reason}'\r\n`);
    expect([pod.isClosed, clock.monotonic(), proxy.trafficOf('pod')!.lost!.reason]).toEqual([
      true,
      18_000,
      reason,
    ]);
  });

  test('a dial ends when its client gives up, and is no failure of the servers', async () => {
    const { clock, connect, open, proxy, servers } = memoryProxy([A, B]);
    (await connect()).server.send(null);
    servers[0]!.state = 'frozen';
    proxy.onRefusal = jest.fn();
    const { pod, served } = open();
    pod.socket.destroy();
    await clock.until(served);
    expect(proxy.onRefusal).not.toHaveBeenCalled();
    expect([clock.monotonic(), clock.armed, servers[1]!.dials]).toEqual([0, 0, 0]);
    expect(proxy.trafficOf('pod')!.lost!.reason).toBe('the server closed the connection');
  });
});

describe('silence', () => {
  test('a silent server is given up after 3.5 s, and the connections to others stay', async () => {
    const { clock, connect, proxy, servers } = memoryProxy([OWN_ADDRESS, B]);
    servers[0]!.state = 'down';
    const other = await connect('other');
    servers[0]!.state = 'up';
    const lost = [await connect(), await connect()];
    servers[0]!.state = 'frozen';
    await clock.advance(3_499);
    expect(lost.map(({ pod, server }) => [pod.isClosed, server.text])).toEqual(
      Array(2).fill([false, 'PING\r\n']),
    );
    await clock.advance(1);
    // Any error but that of a stale connection would make the Go client give up.
    expect(lost.map(({ pod, server }) => [pod.isClosed, pod.text, server.socket.destroyed])).toEqual(
      Array(2).fill([true, '', true]),
    );
    expect(proxy.trafficOf('pod')!.lost).toMatchObject({
      by: 'server',
      reason: 'the server stopped responding',
    });
    expect(servers[1]!.peers.map(({ isClosed }) => isClosed)).toEqual([false, true]);
    expect([other.pod.isClosed, (await connect()).id]).toEqual([false, B]);
  });

  test('a healthy server gets one ping a second on one connection, and none while it sends', async () => {
    const { clock, connect, servers } = memoryProxy([A, B]);
    const all = [await connect(), await connect()];
    await clock.advance(10_000);
    expect(all.map(({ server }) => server.take())).toEqual(['PING\r\n'.repeat(10), '']);
    for (let count = 0; count < 10; count += 1) {
      all[1]!.server.send('MSG a 1 0\r\n\r\n');
      await clock.advance(500);
    }
    expect([all[0]!.server.text, servers.map(({ dials }) => dials)]).toEqual(['', [2, 0]]);
  });

  test('a frozen server keeps its connections until another one greets', async () => {
    const { clock, connect, servers } = memoryProxy([A, B]);
    const { pod } = await connect();
    servers[0]!.state = 'frozen';
    servers[1]!.state = 'down';
    await clock.advance(60_000);
    expect([pod.isClosed, servers[0]!.dials]).toEqual([false, 21]);
    servers[1]!.state = 'up';
    await clock.advance(4_000);
    expect(pod.isClosed).toBe(true);
  });

  test('a server that answers late keeps its connections', async () => {
    const { clock, connect, servers } = memoryProxy([A, B]);
    const { pod, server } = await connect();
    servers[0]!.state = 'frozen';
    await clock.advance(3_400);
    server.send('PONG\r\n');
    servers[1]!.state = 'down';
    await clock.advance(10_000);
    expect(pod.isClosed).toBe(false);
  });

  test('a server that still greets is not silent, under whichever URL', async () => {
    const { clock, connect, servers } = memoryProxy([A, B]);
    const { pod } = await connect();
    servers[0]!.state = 'frozen';
    servers[1]!.info.server_id = A;
    await clock.advance(10_000);
    expect([pod.isClosed, servers[1]!.dials]).toEqual([false, 3]);
  });

  test.each(['reads nothing', 'stops within a message'])(
    'no server is blamed for a pod that %s',
    async (what) => {
      const { clock, connect, servers } = memoryProxy([A, B]);
      const { pod, server } = await connect();
      pod.block();
      if (what === 'reads nothing') server.send(`MSG a 1 20000\r\n${'a'.repeat(20_000)}\r\n`);
      else pod.send('PUB a 2\r\n1');
      await clock.advance(30_000);
      expect([pod.isClosed, servers.map(({ dials }) => dials)]).toEqual([false, [1, 0]]);
    },
  );

  test('a server that stops reading within a message is silent', async () => {
    const { clock, connect, servers } = memoryProxy([A, B]);
    const { pod, server } = await connect();
    servers[0]!.state = 'frozen';
    server.block();
    pod.send(`PUB a 30000\r\n${'a'.repeat(20_000)}`);
    await clock.advance(3_500);
    expect(pod.isClosed).toBe(true);
  });

  test.each([
    [999, 7],
    [1_000, 13],
  ])('a proxy that is %d ms late gives a server up after %d ticks', async (lateMs, expected) => {
    const clock = new ManualClock();
    const after = clock.after.bind(clock);
    let ticks = 0;
    clock.after = (ms, run) => after(ticks === 5 ? ms + lateMs : ms, run);
    await clock.until(
      new Promise<void>((abandon) => {
        new ServerWatch(clock, async () => 'other').add({
          tick: () => ticks++,
          ask: () => true,
          abandon,
        });
      }),
    );
    expect(ticks).toBe(expected);
  });
});
