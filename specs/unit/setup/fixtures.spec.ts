// The fixtures save work without hiding anything from the specs that use them.
import { DEFINITIONS } from '../../../actors/host.ts';
import { Registry } from '../../../actors/resources/index.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import * as sets from '../../support/kind-sets.ts';
import { MemoryWorld } from '../../support/memory-world.ts';

const MINUTE_MS = 60_000;

afterEach(() => jest.restoreAllMocks());

test.each(Object.entries(sets))('the kinds of %s have all of their admission plugins', (_name, plurals) => {
  const some = new Registry(DEFINITIONS.filter(({ kind }) => plurals.includes(kind.plural)));
  expect(some.all).toHaveLength(plurals.length);
  const plugins = (registry: Registry) =>
    [...plurals, 'things_spec_dev'].flatMap((plural) =>
      (['CREATE', 'UPDATE', 'DELETE', 'CONNECT'] as const).map(
        (operation) => `${operation} ${plural}: ${registry.pluginsFor(plural, operation).length}`,
      ),
    );
  expect(plugins(some)).toEqual(plugins(new Registry(DEFINITIONS)));
});

test('a world starts only its kinds, and a request for another one is an uncaught error', async () => {
  const world = new KernelWorld().withKinds(sets.BASE_KINDS);
  const { kernel } = await world.host('h1');
  expect(kernel.registry.all.map(({ kind }) => kind.plural).sort()).toEqual([...sets.BASE_KINDS].sort());
  const queued = jest.spyOn(globalThis, 'queueMicrotask').mockImplementationOnce(() => {});
  world.network.bus('spec').publish('troupe.spec.api.get.pods.default.web', new Uint8Array());
  expect(queued.mock.calls[0]![0]).toThrow('this world does not start pods');
});

test('an idle host skips most of an hour and keeps its shards, and a timer fires on time', async () => {
  const world = new KernelWorld().withKinds(sets.BASE_KINDS);
  const { kernel } = await world.host('h1');
  const { clock, lines } = world;
  const [startMs, logged] = [clock.now(), lines.length];
  const firedAfterMs = clock.sleep(1_234_567).then(() => clock.now() - startMs);
  await clock.advance(60 * MINUTE_MS);
  expect([await firedAfterMs, clock.now() - startMs]).toEqual([1_234_567, 60 * MINUTE_MS]);
  expect(clock.skippedMs).toBeGreaterThan(50 * MINUTE_MS);
  expect([kernel.shardCount, lines.slice(logged)]).toEqual([64, []]);
});

test.each<[string, (world: MemoryWorld) => unknown, number]>([
  ['nothing happens', () => {}, 3],
  ['a fault is set', ({ network }) => Object.assign(network.faults, { connected: () => true }), 0],
  [
    'the store changes',
    async (world) => (await world.of('a').store.bucket('b')).put('k', new Uint8Array(1)),
    0,
  ],
  ['a process logs', ({ trace }) => trace.log('warn', 'retrying'), 0],
  ['a resync is pending', ({ clock }) => clock.background.after(2 * MINUTE_MS, () => {}), 0],
])('the minutes that are skipped while %s', async (_name, work, minutes) => {
  const world = new MemoryWorld();
  await world.clock.advanceInSteps(5 * MINUTE_MS, 10_000, () => work(world));
  expect(world.clock.skippedMs).toBe(minutes * MINUTE_MS);
});
