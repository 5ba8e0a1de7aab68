// Shard ownership with several hosts: when a host joins, leaves, crashes or is partitioned.
import { preferredHost } from '../../../actors/runtime/sharding/owners.ts';
import { idOf, RuntimeWorld } from '../../support/runtime-world.ts';

const SHARDS = 64;
const NAMES = Array.from({ length: 200 }, (_, index) => `c${index}`);
const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

test('rendezvous hashing spreads the shards, and moves only those of a removed host', () => {
  const three = Array.from({ length: SHARDS }, (_, shard) => preferredHost(shard, ['h1', 'h2', 'h3']));
  for (const host of ['h1', 'h2', 'h3']) {
    const share = three.filter((holder) => holder === host).length;
    expect(share).toBeGreaterThan(8);
  }
  const two = Array.from({ length: SHARDS }, (_, shard) => preferredHost(shard, ['h1', 'h3']));
  const moved = two.filter((holder, shard) => three[shard] !== 'h2' && three[shard] !== holder);
  expect(moved).toEqual([]);
});

test('a second host acquires its share of shards, and releases them when it stops', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  expect(first.shardCount).toBe(SHARDS);
  const second = await world.host('h2');
  await world.clock.advance(3_000);
  expect(second.shardCount).toBeGreaterThan(8);
  expect(first.shardCount + second.shardCount).toBe(SHARDS);
  await world.clock.until(second.stop());
  await world.clock.advance(3_000);
  expect(first.shardCount).toBe(SHARDS);
});

test('a crashed host loses its shards, and its actors continue on another host', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  const second = await world.host('h2');
  await world.clock.advance(3_000);
  second.crash();
  world.network.crash('h2');
  const router = world.router();
  const names = Array.from({ length: 20 }, (_, index) => `w${index}`);
  const all = Promise.all(names.map((name) => router.ask(idOf(name), { type: 'work' }, { from: 'api' })));
  await world.clock.advance(12_000);
  await world.clock.until(all);
  await world.clock.advance(1_000);
  expect(first.shardCount).toBe(SHARDS);
  for (const name of names) expect((await world.stored(name))!.actor.value).toBe('resting');
});

test('the shards of a host whose connection closed move before its lease expires', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  const second = await world.host('h2');
  await world.clock.advance(6_000);
  expect(second.shardCount).toBeGreaterThan(8);
  second.crash();
  world.network.crash('h2');
  await world.clock.advance(3_600);
  expect(first.shardCount).toBe(SHARDS);
});

test('a connected host whose heartbeats are lost keeps its shards until its lease expires', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  const second = await world.host('h2');
  await world.clock.advance(6_000);
  const share = second.shardCount;
  world.network.faults = { onMessage: (from) => (from === 'h2' ? 'drop' : 'deliver') };
  await world.clock.advance(3_600);
  expect(first.shardCount).toBe(SHARDS - share);
  await world.clock.advance(3_000);
  expect(first.shardCount).toBe(SHARDS);
});

test('a host that was disconnected pauses when it reconnects, and resumes with the same shards', async () => {
  const world = new RuntimeWorld();
  await world.host('h1');
  const second = await world.host('h2');
  await world.clock.advance(6_000);
  world.network.faults = { connected: (client) => client !== 'h2' };
  world.network.refresh();
  await world.clock.advance(800);
  const held = NAMES.filter((name) => second.owns(idOf(name)));
  expect(held.length).toBeGreaterThan(8);
  world.network.faults = {};
  world.network.refresh();
  expect(held.filter((name) => second.owns(idOf(name)))).toEqual([]);
  await world.clock.advance(100);
  expect(NAMES.filter((name) => second.owns(idOf(name)))).toEqual(held);
  expect(second.shardEvents).toEqual({ pauses: 1, lost: 0 });
});

test('a host that cannot reach the store stops acting before others take over', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  const second = await world.host('h2');
  await world.clock.advance(3_000);
  world.network.faults = { connected: (client) => client !== 'h2' };
  world.network.refresh();
  await world.clock.advance(4_500);
  expect(NAMES.filter((name) => second.owns(idOf(name)))).toEqual([]);
  const share = second.shardCount;
  await world.clock.advance(3_000);
  expect(first.shardCount).toBe(SHARDS);
  world.network.faults = {};
  world.network.refresh();
  await world.clock.advance(10_000);
  expect(second.shardCount).toBeGreaterThan(8);
  expect(first.shardCount + second.shardCount).toBe(SHARDS);
  expect(second.shardEvents.lost).toBe(share);
});

test('reacquires the leases after a NATS restart loses them', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  world.network.restart();
  await world.clock.advance(10_000);
  expect(first.shardCount).toBe(SHARDS);
  await world.send('work');
  await world.clock.advance(100);
  expect((await world.stored())!.actor.value).toBe('resting');
});

test('rebalances shards after their leases were deleted manually', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  const bucket = await world.network.store('stranger').bucket('troupe_spec_leases');
  for (let shard = 0; shard < SHARDS; shard += 1) {
    const { revision } = (await world.clock.until(bucket.get(`shards.${shard}`)))!;
    await world.clock.until(bucket.delete(`shards.${shard}`, revision));
  }
  const second = await world.host('h2');
  await world.clock.advance(10_000);
  expect(second.shardCount).toBeGreaterThan(8);
  expect(first.shardCount + second.shardCount).toBe(SHARDS);
});

test('takes over a shard whose lease names a host that never saw that lease', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  const second = await world.host('h2');
  await world.clock.advance(6_000);
  const bucket = await world.network.store('stranger').bucket('troupe_spec_leases');
  const entries = await Promise.all(
    Array.from({ length: SHARDS }, (_, shard) => world.clock.until(bucket.get(`shards.${shard}`))),
  );
  const of = (host: string) => entries.find((entry) => text(entry!.value).includes(`"${host}"`))!;
  // The server that h1 watches has a different value than the leader.
  world.network.faults = { onWatch: (client) => (client === 'h1' ? { delayMs: 600_000 } : 'ok') };
  const { key, revision } = of('h2');
  await world.clock.until(bucket.update(key, of('h1').value, revision));
  await world.clock.advance(1_000);
  expect(first.shardCount + second.shardCount).toBe(SHARDS - 1);
  await world.clock.advance(8_000);
  expect(first.shardCount + second.shardCount).toBe(SHARDS);
});

test('a host that stops while acquiring shards releases them with their finished flag unchanged', async () => {
  const world = new RuntimeWorld();
  await world.host('h1');
  // A shard is finished only when its owner has looked for unfinished actors.
  await world.clock.advance(1);
  const leaseHistory = new Map<string, string[]>();
  world.network.buckets.get('troupe_spec_leases')!.observe('>', {
    onEntry: ({ key, value }) => void leaseHistory.set(key, [...(leaseHistory.get(key) ?? []), text(value)]),
    onBucketClosed: () => {},
  });
  world.network.faults = {
    onWrite: (client, bucket) =>
      client === 'h2' && bucket === 'troupe_spec_leases' ? { delayMs: 200, replyDelayMs: 200 } : 'ok',
  };
  const second = await world.host('h2');
  await world.clock.advance(250);
  expect(second.shardCount).toBe(0);
  await world.clock.until(second.stop());
  await world.clock.advance(1_000);
  const after = [...leaseHistory.values()].flatMap((all) => {
    const acquiredAt = all.findIndex((lease) => lease.includes('"host":"h2"'));
    return acquiredAt < 0 ? [] : [JSON.parse(all[acquiredAt + 1] ?? '{}')];
  });
  expect(after.length).toBeGreaterThan(8);
  for (const lease of after) expect(lease).toMatchObject({ host: '', finished: true });
});

test('reacquires leases after the store reverts to older ones', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  const store = world.network.store('stranger');
  const bucket = await store.bucket('troupe_spec_leases');
  const entries = await Promise.all(
    Array.from({ length: SHARDS }, (_, shard) => world.clock.until(bucket.get(`shards.${shard}`))),
  );
  const second = await world.host('h2');
  await world.clock.advance(6_000);
  const share = second.shardCount;
  expect(share).toBeGreaterThan(8);
  // The new leader missed the writes made when h2 joined, and the watches stay on the servers that have them.
  world.network.buckets.delete(bucket.name);
  await store.bucket(bucket.name, { history: 1, storage: 'memory' });
  for (const entry of entries) await world.clock.until(bucket.put(entry!.key, entry!.value));
  world.network.faults = { connected: (client) => client === 'stranger' };
  world.network.refresh();
  await world.clock.advance(4_000);
  expect(NAMES.filter((name) => first.owns(idOf(name)) || second.owns(idOf(name)))).toEqual([]);
  world.network.faults = {};
  world.network.refresh();
  await world.clock.advance(10_000);
  expect([first.shardCount, second.shardCount]).toEqual([SHARDS - share, share]);
});

test('two partitioned hosts take shards from each other at most once per heartbeat', async () => {
  const world = new RuntimeWorld();
  await world.host('h1');
  await world.host('h2');
  await world.clock.advance(6_000);
  const hosts = new Set(['h1', 'h2']);
  const isPartitioned = (from: string, to: string) => from !== to && hosts.has(from) && hosts.has(to);
  world.network.faults = { onMessage: (from, to) => (isPartitioned(from, to) ? 'drop' : 'deliver') };
  await world.clock.advance(10_000);
  const leases = await world.clock.until(world.of('spec').store.bucket('troupe_spec_leases'));
  const before = await world.clock.until(leases.lastRevision());
  await world.clock.advance(10_000);
  // Each host reacquires a lost shard at most once per heartbeat.
  expect((await world.clock.until(leases.lastRevision())) - before).toBeLessThanOrEqual(2 * SHARDS * 11);
});
