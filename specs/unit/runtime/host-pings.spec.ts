// The takeover from a host that has fallen silent, while NATS still has its subscriptions.
import { RuntimeWorld } from '../../support/runtime-world.ts';

/** Two hosts, whose heartbeats are `offsetMs` apart. The second is lost `phaseMs` after one of its own. */
async function loseHost(offsetMs: number, phaseMs: number) {
  const world = new RuntimeWorld();
  const survivor = await world.host('h1');
  await world.clock.advance(offsetMs);
  const victim = await world.host('h2');
  await world.clock.advance(10_000 + phaseMs);
  const share = survivor.shardCount;
  victim.crash();
  const pings: unknown[] = [];
  const subscribe = () =>
    world.network.bus('route').subscribe(world.subjects.hostPresence('h2'), (ping) => pings.push(ping));
  return { world, survivor, share, pings, subscribe };
}

const PHASES = [0, 250, 500, 750].flatMap((offsetMs) => [10, 400, 990].map((phaseMs) => [offsetMs, phaseMs]));

test.each(PHASES)(
  'shards move within a heartbeat of the end of the subscriptions (%d, %d)',
  async (offsetMs, phaseMs) => {
    const { world, survivor, share, subscribe } = await loseHost(offsetMs, phaseMs);
    const route = subscribe();
    await world.clock.advance(1_550);
    expect(survivor.shardCount).toBe(share);
    route.unsubscribe();
    await world.clock.advance(850);
    expect(survivor.shardCount).toBe(64);
  },
);

test('a silent host that was without a subscription for a moment keeps its lease, and the pings end with that', async () => {
  const { world, survivor, share, pings, subscribe } = await loseHost(0, 10);
  const before = subscribe();
  await world.clock.advance(3_000);
  before.unsubscribe();
  await world.clock.advance(200);
  subscribe();
  await world.clock.advance(1_500);
  expect(survivor.shardCount).toBe(share);
  await world.clock.advance(30_000);
  expect(survivor.shardCount).toBe(64);
  expect(pings.length).toBeLessThanOrEqual(30);
});
