// A release runs beside the one before it, and refuses older processes.
import { releaseOf } from '../../../actors/runtime/sharding/heartbeat.ts';
import { subjectsFor } from '../../../actors/runtime/sharding/shard-groups.ts';
import { isNewerIncarnation } from '../../../actors/runtime/sharding/unique-name.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { OLDEST_PEER, RELEASE, VERSION } from '../../../schemas/version.ts';
import { RuntimeWorld, reply } from '../../support/runtime-world.ts';

const FIELDS = {
  2: {},
  4: { sessions: true },
  5: { sessions: true, receipts: true, format: 5 },
  11: { troupe: 11 },
};
const FORMER = { troupe: OLDEST_PEER };

/** Sends heartbeats as a process of that release does, and stops as it does when a newer one has its name. */
function peer(world: RuntimeWorld, host: string, fields: object, shardGroup?: string) {
  const subjects = subjectsFor(world.cluster, shardGroup);
  const bus = world.network.bus(host);
  const own = { host, incarnation: 'a', since: 7, sentAt: 0, reads: {}, holds: [0], ...fields };
  let number = 0;
  const beat = (state: string) =>
    bus.publish(subjects.hostBeat(host), encode({ ...own, number: ++number, state }));
  const presence = bus.subscribe(subjects.hostPresence(host), (message) => message.respond(encode({})));
  const process = {
    isRunning: true,
    stop(state?: string) {
      process.isRunning = false;
      presence.unsubscribe();
      if (state) beat(state);
    },
    async lease(extra = {}) {
      const settings = { history: 1, storage: 'memory' } as const;
      const leases = await world.network.store(host).bucket('troupe_spec_leases', settings);
      const lease = encode({ host, incarnation: 'a', ...extra });
      await world.clock.until(leases.put(`${shardGroup ?? 'shards'}.0`, lease));
    },
  };
  bus.subscribe(subjects.hostBeat(host), ({ data }) => {
    const heard = decode(data) as any;
    if (heard.state === 'serving' && isNewerIncarnation(heard, own)) process.stop();
  });
  const loop = () => {
    if (!process.isRunning) return;
    beat('serving');
    world.clock.after(1_000, loop);
  };
  world.clock.after(500, loop);
  return process;
}

test('the number is the minor version, and a heartbeat without one counts as 0.5', () => {
  expect(VERSION.startsWith(`0.${RELEASE}.`)).toBe(true);
  expect([{ troupe: RELEASE }, FIELDS[5], FIELDS[4], FIELDS[2]].map(releaseOf)).toEqual([RELEASE, 5, 5, 5]);
});

test('the oldest release is that of a running peer, and rises when the peer has gone', async () => {
  const world = new RuntimeWorld();
  const { peers } = await world.host('h1');
  expect(peers.oldest()).toMatchObject({ release: RELEASE });
  const former = peer(world, 'former', FORMER);
  await world.clock.advance(3_000);
  expect(former.isRunning).toBe(true);
  expect([peers.allRun(OLDEST_PEER), peers.allRun(RELEASE)]).toEqual([true, false]);
  former.stop('gone');
  await world.clock.advance(10);
  expect(peers.allRun(RELEASE)).toBe(true);
});

test('the oldest release is unknown until the holders of leases have been heard', async () => {
  const world = new RuntimeWorld();
  await peer(world, 'former', FORMER).lease({ seen: 1, troupe: OLDEST_PEER });
  const { peers } = await world.host('h1');
  expect(peers.allRun(RELEASE)).toBe(false);
  expect(peers.oldest()).toBeUndefined();
  await world.clock.advance(1_000);
  expect(peers.oldest()).toMatchObject({ release: OLDEST_PEER });
});

test("a cluster's host knows the oldest replica of each kind, until its heartbeats end", async () => {
  const world = new RuntimeWorld();
  const { peers, stopped } = await world.host('h1');
  peers.followReplicas(stopped);
  const former = peer(world, 's1', FORMER, 'carts_spec_dev');
  await world.clock.advance(1_000);
  expect(peers.oldest()).toEqual({ release: OLDEST_PEER, process: 'replica "s1" of carts.spec.dev' });
  expect(['carts_spec_dev', 'tills_spec_dev'].map((one) => peers.allRun(RELEASE, one))).toEqual([
    false,
    true,
  ]);
  former.stop();
  await world.clock.advance(5_000);
  expect(peers.allRun(RELEASE)).toBe(true);
});

describe.each([
  [11, undefined, 'host or replica "old"'],
  [11, 'carts_spec_dev', 'replica "old" of carts.spec.dev'],
  [5, undefined, 'host or replica "old"'],
  [4, undefined, 'host or replica "old"'],
  [2, undefined, 'host or replica "old"'],
  [5, 'carts_spec_dev', 'replica "old" of carts.spec.dev'],
] as const)('a process of 0.%i.0 in the shard group %s', (release, group, name) => {
  const text = `${name} runs Troupe 0.11.0 or older, and 0.13 runs only beside 0.12 or newer. Stop the older`;

  test('that holds a shard keeps running, and the host does not start until it has crashed', async () => {
    const world = new RuntimeWorld();
    const old = peer(world, 'old', FIELDS[release], group);
    await old.lease(release < 5 ? {} : { seen: 1, ...(release > 5 && { troupe: release }) });
    await expect(world.host('h1')).rejects.toMatchObject({
      code: 'SETUP',
      message: expect.stringContaining(text),
    });
    expect(old.isRunning).toBe(true);
    old.stop();
    await world.host('h1');
    await world.clock.advance(6_000);
    expect(await world.send('add')).toEqual(reply(1));
  });

  test('that starts later is stopped, and the hosts keep their shards', async () => {
    const world = new RuntimeWorld();
    const hosts = [await world.host('h1'), await world.host('h2')];
    for (const { peers, stopped } of hosts) peers.followReplicas(stopped);
    await world.clock.advance(6_000);
    const shares = hosts.map(({ shardCount }) => shardCount);
    const old = peer(world, 'old', FIELDS[release], group);
    await world.clock.advance(600);
    expect(old.isRunning).toBe(false);
    expect(hosts.map(({ shardCount }) => shardCount)).toEqual(shares);
    expect(JSON.stringify(world.lines)).toContain(JSON.stringify(`refused: ${text}`).slice(1, -1));
  });
});

test('a lease of 0.4.0 does not count against the newer process that has taken its name', async () => {
  const world = new RuntimeWorld();
  await peer(world, 'h2', { troupe: RELEASE }).lease();
  expect((await world.host('h1')).peers.oldest()).toMatchObject({ release: RELEASE });
});
