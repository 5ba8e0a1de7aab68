// The timeouts of a NATS connection when its server is slow, and when this process is.
import type { NatsConnection } from '@nats-io/transport-node';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { PingMonitor } from '../../../messaging/nats/ping-monitor.ts';
import { ReplyMux } from '../../../messaging/nats/reply-mux.ts';
import type { Clock } from '../../../messaging/ports.ts';

const READ = '$JS.API.STREAM.MSG.GET.KV_troupe';

/** A server that answers after `latencyMs`. `stalledMs` passes without any timer of the client. */
function connection() {
  const clock = new ManualClock();
  const state = { latencyMs: 1, stalledMs: 0 };
  let deliver = (_error: null, _message: object) => {};
  const server = {
    subscribe(_subject: string, { callback }: { callback: typeof deliver }) {
      deliver = callback;
      return {};
    },
    flush: async () => {},
    publish(_subject: string, data: Uint8Array, { reply }: { reply: string }) {
      clock.after(state.latencyMs, () => deliver(null, { subject: reply, data }));
    },
  };
  const own = { after: clock.after.bind(clock), monotonic: () => clock.monotonic() + state.stalledMs };
  const mux = new ReplyMux(server as unknown as NatsConnection, own as Clock, 'inbox');
  const request = (subject = READ) =>
    mux.request(subject, new Uint8Array(1), undefined, 750).then(
      () => 'reply',
      (why) => why,
    );
  return { clock, state, request };
}

test('reads follow a store that has become slow, and time out early again once it is fast', async () => {
  const { clock, state, request } = connection();
  state.latencyMs = 2_000;
  const results = [];
  for (let read = 0; read < 4; read += 1) results.push(await clock.until(request()));
  expect(results).toEqual(['timeout', 'timeout', 'reply', 'reply']);
  expect(await clock.until(request('troupe.dev.api.get'))).toBe('timeout');
  state.latencyMs = 1;
  for (let read = 0; read < 10; read += 1) await clock.until(request());
  state.latencyMs = 1_000;
  expect(await clock.until(request())).toBe('timeout');
});

test('a stall of this process does not time out a request whose reply is waiting', async () => {
  const { clock, state, request } = connection();
  state.latencyMs = 100;
  const result = request();
  await clock.advance(10);
  state.stalledMs = 60_000;
  expect(await clock.until(result)).toBe('reply');
});

test('a stall of this process does not make a slow store seem fast', async () => {
  const { clock, state, request } = connection();
  state.latencyMs = 2_000;
  for (let read = 0; read < 4; read += 1) await clock.until(request());
  // These replies take as long, but most of that time passes during the stall.
  state.latencyMs = 10;
  const waiting = Promise.all(Array.from({ length: 50 }, () => request()));
  state.stalledMs = 1_990;
  await clock.until(waiting);
  state.latencyMs = 2_000;
  expect(await clock.until(request())).toBe('reply');
});

test('a connection stays on a slow server after a stall of this process', async () => {
  const clock = new ManualClock();
  const state = { pings: 0, inBytes: 0, stalledMs: 0 };
  const flush = async () => {
    state.pings += 1;
    const isStalled = state.pings === 5;
    if (isStalled) state.stalledMs = 1_990;
    await clock.sleep(isStalled ? 10 : Math.min(2_000, 500 * state.pings));
    state.inBytes += 1;
  };
  const own = { after: clock.after.bind(clock), monotonic: () => clock.monotonic() + state.stalledMs };
  const onSilent = jest.fn();
  new PingMonitor({ flush, stats: () => state } as unknown as NatsConnection, own as Clock, onSilent).start();
  await clock.advance(30_000);
  expect(onSilent).not.toHaveBeenCalled();
  expect(state.pings).toBeGreaterThan(10);
});

test('a connection leaves a silent server once, and stays on a server that is only slow', async () => {
  const clock = new ManualClock();
  let [latencyMs, inBytes, switches] = [1, 0, 0];
  const flush = async () => {
    await clock.sleep(latencyMs);
    inBytes += 1;
  };
  const server = { flush, stats: () => ({ inBytes }) } as unknown as NatsConnection;
  const monitor: PingMonitor = new PingMonitor(server, clock, () => {
    switches += 1;
    monitor.start();
  });
  monitor.start();
  await clock.advance(1_000);
  latencyMs = 2_000;
  await clock.advance(60_000);
  expect(switches).toBe(1);
  latencyMs = 1;
  await clock.advance(5_000);
  latencyMs = 600_000;
  await clock.advance(1_600);
  expect(switches).toBe(2);
});
