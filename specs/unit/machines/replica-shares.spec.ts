// The shards of a kind's replicas: even shares.
import { evenOwners, preferredHost } from '../../../actors/runtime/sharding/owners.ts';
import { startCarts } from '../../support/idle-actors.ts';

const shareOf = (owners: (string | undefined)[], host: string) => owners.filter((one) => one === host).length;

test('replicas have even shares, which plain hashing would not give', async () => {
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
});
