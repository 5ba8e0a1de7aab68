// An AwaitedBus behaves as a disconnected bus until its connection exists, and then delegates to it.
import { AwaitedBus } from '../../../messaging/awaited-bus.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import type { Bus } from '../../../messaging/ports.ts';
import { codeOf, read, text } from '../../conformance/worlds.ts';

let clock: ManualClock;
let other: Bus;
let bus: AwaitedBus;
let connect: () => Promise<void>;

beforeEach(() => {
  clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom(1) });
  other = network.bus('other');
  let resolveBus!: (bus: Bus) => void;
  bus = new AwaitedBus(
    new Promise((resolve) => {
      resolveBus = resolve;
    }),
    clock,
  );
  connect = async () => {
    resolveBus(network.bus('me'));
    await clock.advance(1);
  };
});

test('fails requests immediately with UNAVAILABLE before it is connected', async () => {
  expect(bus.status).toBe('disconnected');
  bus.publish('x', text('lost'));
  const options = { timeoutMs: 1_000 };
  expect(await codeOf(bus.request('x', text('?'), options))).toBe('UNAVAILABLE');
  const consumed = (async () => {
    for await (const _ of bus.stream('x', text('?'), { idleMs: 0 }));
  })();
  expect(await codeOf(consumed)).toBe('UNAVAILABLE');
  expect(await codeOf(bus.flush())).toBe('UNAVAILABLE');
});

test('activates earlier subscriptions on connect, except those that were unsubscribed', async () => {
  const received: string[] = [];
  const statuses: string[] = [];
  bus.onStatus((status) => statuses.push(status));
  bus.subscribe('x', ({ data }) => received.push(read(data)));
  bus.subscribe('x', () => received.push('given up')).unsubscribe();
  const later = bus.subscribe('x', () => received.push('ended'));
  await connect();
  expect([bus.status, statuses]).toEqual(['connected', ['connected']]);
  later.unsubscribe();
  other.publish('x', text('hello'));
  await clock.advance(1);
  expect(received).toEqual(['hello']);
  other.subscribe('y', (message) => message.respond(text('yes')));
  const reply = await clock.until(bus.request('y', text('?'), { timeoutMs: 1_000 }));
  expect(read(reply.data)).toBe('yes');
});

test('closes a connection that arrives after it was closed', async () => {
  await bus.close();
  await connect();
  expect(bus.status).toBe('closed');
});
