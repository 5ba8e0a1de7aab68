// The desired owners of shards: even shares for the replicas of a kind, and plain hashing beside a host of 0.3.0.
import { evenOwners, preferredHost } from '../../../actors/runtime/sharding/owners.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { startCarts } from '../../support/idle-actors.ts';

const SHARDS = 64;
const shareOf = (owners: (string | undefined)[], host: string) => owners.filter((one) => one === host).length;

test('even shares give each shard one owner, whatever the order of the names, and no host more than its share', () => {
  const random = seededRandom(7);
  for (let round = 0; round < 100; round += 1) {
    const names = Array.from({ length: 1 + (round % 10) }, () => `r${random.next()}`);
    const owners = evenOwners(SHARDS, names);
    const shares = names.map((name) => shareOf(owners, name));
    expect(shares.reduce((sum, share) => sum + share)).toBe(SHARDS);
    expect(Math.max(...shares)).toBe(Math.ceil(SHARDS / names.length));
    expect(evenOwners(SHARDS, names.toReversed())).toEqual(owners);
  }
  expect(evenOwners(2, [])).toEqual([undefined, undefined]);
});

test('few shards move between the hosts that stay when one of six leaves', () => {
  const random = seededRandom(8);
  let moved = 0;
  for (let round = 0; round < 100; round += 1) {
    const names = Array.from({ length: 6 }, () => `r${random.next()}`);
    const [before, after] = [evenOwners(SHARDS, names), evenOwners(SHARDS, names.slice(1))];
    moved += before.filter((owner, shard) => owner !== names[0] && owner !== after[shard]).length;
  }
  expect(moved / 100).toBeLessThan(4);
});

test('replicas have even shares, except while one of them announces no release, as those of 0.3.0 do', async () => {
  const { world, service, serve } = await startCarts(0);
  const names = ['s1', 's2', 's3'];
  const replicas = [service, await serve('s2'), await serve('s3')].map(({ hosts }) => hosts[0]!);
  const shares = async () => {
    await world.clock.advance(5_000);
    return replicas.map(({ shardCount }) => shardCount);
  };
  const length = replicas[0]!.limits.shards;
  const even = names.map((name) => shareOf(evenOwners(length, names), name));
  const hashed = Array.from({ length }, (_, shard) => preferredHost(shard, names));
  expect(names.map((name) => shareOf(hashed, name))).not.toEqual(even);
  expect(await shares()).toEqual(even);
  const { releases } = replicas[2]!;
  const { own } = releases;
  releases.own = undefined;
  expect(await shares()).toEqual(names.map((name) => shareOf(hashed, name)));
  releases.own = own;
  expect(await shares()).toEqual(even);
});
