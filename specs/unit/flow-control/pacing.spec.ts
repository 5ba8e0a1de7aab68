// Work that would block the event loop runs in slices: pages of lists, large responses and TLS handshakes.
import { EventEmitter } from 'node:events';
import { gunzipSync } from 'node:zlib';
import { Pacer } from '../../../actors/flow-control/pacer.ts';
import { GatewayFlowControl } from '../../../gateway/flow-control.ts';
import { GATEWAY_LIMITS } from '../../../gateway/limits.ts';
import type { Socket } from '../../../gateway/server.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { configMap } from '../../support/api-world.ts';
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';

const times = <T>(length: number, make: (index: number) => T) =>
  Array.from({ length }, (_, index) => make(index));

/** A gateway's limits on a virtual clock that also advances during `work`. */
function limitsWith(...tenants: string[]) {
  const timers = new ManualClock();
  let workedMs = 0;
  const log: string[] = [];
  const clock: Clock = {
    now: () => timers.now(),
    monotonic: () => timers.monotonic() + workedMs,
    after: (ms, run) => timers.after(ms, run),
    sleep: (ms) => timers.sleep(ms),
  };
  const control = new GatewayFlowControl(clock, GATEWAY_LIMITS);
  for (const tenant of tenants) control.markActive(tenant);
  const startedAt = timers.monotonic();
  /** Logs its name and the total of the pauses before it. */
  const work = (name: string, ms: number) => () => {
    log.push(`${name}@${timers.monotonic() - startedAt}`);
    workedMs += ms;
  };
  return { control, timers, log, work };
}

describe('slices', () => {
  test('pause for three times their length while another tenant is active, and tenants take turns', async () => {
    const { control, timers, log, work } = limitsWith('a', 'b');
    const all = [
      ...times(200, () => control.pacer.run('a', work('a', 0.5))),
      control.pacer.run('b', work('b', 0.5)),
    ];
    await timers.until(Promise.all(all));
    expect(log.slice(0, 7)).toEqual(['a@0', 'a@0', 'a@3', 'b@3', 'a@6', 'a@6', 'a@9']);
    expect(log).toHaveLength(201);
  });

  test('of a single tenant return to the event loop without a pause', async () => {
    const { control, timers, log, work } = limitsWith('a');
    const all = times(4, () => control.pacer.run('a', work('a', 0.5)));
    expect(log).toHaveLength(2);
    await timers.until(Promise.all(all));
    expect(log).toEqual(times(4, () => 'a@0'));
  });

  test('grow with the other work of a busy event loop', async () => {
    const { control, timers, log, work } = limitsWith('a', 'b');
    const all = times(20, () => control.pacer.run('a', work('a', 1)));
    work('other', 30)();
    await timers.until(Promise.all(all));
    expect(log.filter((entry) => entry === 'a@3')).toHaveLength(10);
  });

  test('continue after one that throws', async () => {
    const { control, timers, work } = limitsWith('a');
    const fail = () => JSON.parse('{');
    const all = [work('a', 1), fail, () => 'last'].map((one) => control.pacer.run('a', one));
    const results = await timers.until(Promise.allSettled(all));
    expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
  });
});

describe('TLS handshakes', () => {
  function handshakesWith(...tenants: string[]) {
    const limits = limitsWith(...tenants);
    const connect = (name: string, remoteAddress = '10.0.0.1', ms = 2) => {
      const socket = Object.assign(new EventEmitter(), {
        remoteAddress,
        destroy: jest.fn((): boolean => socket.emit('close')),
      });
      limits.control.handshakes.add(socket as unknown as Socket, limits.work(name, ms));
      if (name !== 'silent') socket.emit('readable');
      return socket;
    };
    return { ...limits, connect };
  }

  test('start at once for a single tenant', () => {
    const { connect, log } = handshakesWith('a');
    times(300, () => connect('a'));
    expect(log).toHaveLength(300);
  });

  test('take turns by address, newest first, and skip closed and silent connections', async () => {
    const { connect, log, timers } = handshakesWith('a', 'b');
    const burst = times(300, (at) => connect(`burst${at}`));
    connect('late');
    connect('silent');
    connect('other', '10.0.0.2');
    burst[299]!.destroy();
    await timers.advance(10_000);
    expect(log.slice(0, 4)).toEqual(['burst0@0', 'late@6', 'other@12', 'burst298@18']);
    expect(new Set(log.map((entry) => entry.split('@')[0])).size).toBe(301);
  });

  test('that wait too long are closed and counted', async () => {
    const { connect, log, timers, control } = handshakesWith('a', 'b');
    jest.spyOn(control, 'isContended').mockReturnValue(true);
    const rejections = jest.spyOn(control, 'countRejection');
    const burst = times(100, () => connect('a', '10.0.0.1', 300));
    await timers.advance(100_000);
    expect([log.length, burst.filter(({ destroy }) => destroy.mock.calls.length > 0).length]).toEqual([
      34, 66,
    ]);
    expect(rejections.mock.calls).toEqual(times(66, () => ['handshakes']));
  });
});

describe('a list of 2 MB', () => {
  const MAPS = '/api/v1/namespaces/default/configmaps';
  const LIST = `${MAPS}?fieldSelector=metadata.name!=kube-root-ca.crt`;
  const small = times(150, (at) => configMap(`small${at}`, { a: 'x'.repeat(8_000) }));
  let api: ClusterGateway;

  beforeAll(async () => {
    api = await startSpecGateway();
    const large = { a: 'é"'.repeat(100_000) };
    await api.cluster.apply(small);
    await api.cluster.create(configMap('implied-manager', large));
    await api.request('POST', MAPS, { body: configMap('stored-manager', large) });
  });
  afterEach(() => jest.restoreAllMocks());
  afterAll(() => api.close());

  test('is encoded and written in small pieces', async () => {
    jest.spyOn(GatewayFlowControl.prototype, 'isContended').mockReturnValue(true);
    const run = jest.spyOn(Pacer.prototype, 'run');
    const { text } = await api.request('GET', LIST);
    const piecesOf = (pacer: unknown) => run.mock.contexts.filter((one) => one === pacer).length;
    const [host, gateway] = [...new Set(run.mock.contexts)].map(piecesOf);
    expect(host).toBeGreaterThanOrEqual(small.length / 2);
    expect(gateway).toBeGreaterThanOrEqual(text.length / 65_536);
  });

  test('has the same objects as single reads, also from the cache and when compressed', async () => {
    const { items } = (await api.request('GET', LIST)).value;
    expect(items).toHaveLength(152);
    for (const item of [items[0], items[1], items.at(-1)]) {
      expect(item.metadata.managedFields).toHaveLength(1);
      expect(item).toEqual((await api.request('GET', `${MAPS}/${item.metadata.name}`)).value);
    }
    const compressed = await api.open('GET', LIST, { headers: { 'Accept-Encoding': 'gzip' } });
    expect(JSON.parse(gunzipSync(Buffer.concat(await compressed.toArray())).toString()).items).toEqual(items);
  });
});
