// A request to a mailbox of the same process behaves as it does on the bus.
import { AsyncLocalStorage } from 'node:async_hooks';
import { withLocalDelivery } from '../../../messaging/local-delivery.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import type { Clock, Message } from '../../../messaging/ports.ts';
import { silentTrace, systemClock } from '../../../messaging/system/index.ts';

const SHARD = 'troupe.dev.mail.k1.carts.>';
const CART = 'troupe.dev.mail.k1.carts.default.a';
const echo = (message: Message) => message.respond(message.data);

function start(clock: Clock, isLocal: boolean, onMessage = echo) {
  const network = memoryNetwork({ clock, random: seededRandom(1), maxPayloadBytes: 100 });
  const plain = network.bus('a');
  const bus = isLocal ? withLocalDelivery({ bus: plain, clock, trace: silentTrace }, 'dev') : plain;
  const received: string[] = [];
  const subscription = bus.subscribe(SHARD, (message) => {
    received.push(Buffer.from(message.data).toString());
    onMessage(message);
  });
  const ask = (text: string, headers = {}, subject = CART) =>
    bus.request(subject, Buffer.from(text), { timeoutMs: 2_500, headers }).then(
      ({ data }) => Buffer.from(data).toString(),
      ({ code }) => code,
    );
  return { network, bus, received, subscription, ask };
}

describe.each([false, true])('with local delivery: %s', (isLocal) => {
  let clock: ManualClock;
  beforeEach(() => {
    clock = new ManualClock();
  });

  test('requests arrive in order, after the call', async () => {
    const { ask, received, network } = start(clock, isLocal);
    const replies = Promise.all([ask('1'), ask('2'), ask('3')]);
    expect(received).toEqual([]);
    expect(await clock.until(replies)).toEqual(['1', '2', '3']);
    expect(received).toEqual(['1', '2', '3']);
    expect(network.delivered).toBe(isLocal ? 0 : 6);
  });

  test('other subjects use the bus', async () => {
    const { ask, bus, network } = start(clock, isLocal);
    bus.subscribe('orders', echo);
    expect(await clock.until(ask('1', {}, 'orders'))).toBe('1');
    expect(network.delivered).toBe(2);
  });

  test('the size, headers and subject are checked', async () => {
    const { ask, received } = start(clock, isLocal);
    const all = [ask('x'.repeat(101)), ask('1', { a: '\n' }), ask('1', {}, `${CART} b`)];
    expect(await clock.until(Promise.all(all))).toEqual(['TOO_LARGE', 'BAD_REQUEST', 'BAD_REQUEST']);
    expect(received).toEqual([]);
  });

  test('a request without a reply times out', async () => {
    const before = clock.monotonic();
    expect(await clock.until(start(clock, isLocal, () => {}).ask('1'))).toBe('TIMEOUT');
    expect(clock.monotonic() - before).toBe(2_500);
  });

  test('a drain delivers earlier requests, and later ones reach the next owner', async () => {
    const { ask, subscription, received, network } = start(clock, isLocal);
    void ask('1');
    expect(await clock.until(subscription.drain().then(() => [...received]))).toEqual(['1']);
    network.bus('b').subscribe(SHARD, echo);
    expect(await clock.until(ask('2'))).toBe('2');
    expect(received).toEqual(['1']);
  });

  test('nothing arrives after the subscription has ended', async () => {
    const { ask, subscription, received } = start(clock, isLocal);
    const first = ask('1');
    subscription.unsubscribe();
    expect(await clock.until(Promise.all([first, ask('2')]))).toEqual(['TIMEOUT', 'UNAVAILABLE']);
    expect(received).toEqual([]);
  });

  test('a lost connection fails requests at once, until it is back', async () => {
    const { ask, network } = start(clock, isLocal);
    const first = ask('1');
    network.faults = { connected: () => false };
    network.refresh();
    expect(await Promise.all([first, ask('2')])).toEqual(['TIMEOUT', 'UNAVAILABLE']);
    network.faults = {};
    network.refresh();
    expect(await clock.until(ask('3'))).toBe('3');
  });
});

test('an endless exchange lets the event loop turn', async () => {
  const { ask } = start(systemClock(), true);
  for (let count = 0; count < 10; count += 1) {
    let hasTurned = false;
    setImmediate(() => (hasTurned = true));
    await ask('1');
    expect(hasTurned).toBe(true);
  }
});

test("the receiver does not get the sender's async context", async () => {
  const user = new AsyncLocalStorage<string>();
  const { ask } = start(systemClock(), true, (one) => one.respond(Buffer.from(user.getStore() ?? 'nobody')));
  expect(await user.run('ann', () => ask('1'))).toBe('nobody');
  user.disable();
});
