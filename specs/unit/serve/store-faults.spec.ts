// What the replicas report about a store that fails their writes or has lost messages.
import { LOSS_LIMITS } from '../../../actors/runtime/store/compaction/losses.ts';
import { defineHandlers } from '../../../library/actors/index.ts';
import { staleRevision, storeFull, tooManyRemoved } from '../../../messaging/buckets.ts';
import { encode } from '../../../messaging/envelope.ts';
import { diskGauge, hasFreeDiskSpace } from '../../../messaging/nats-server/disk-space.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { meteredService } from '../../support/growth/service.ts';
import { injectLimits } from '../../support/limits.ts';
import { RuntimeWorld } from '../../support/runtime-world.ts';

const Note = defineHandlers({ kind: 'Note', state: {}, mutations: { touch() {} } });
const UNSURE = new TroupeError('UNSURE', 'notes.default.ann: the write was not acknowledged');

afterEach(() => jest.restoreAllMocks());

async function start(count = 1) {
  const service = meteredService();
  while (service.replicas.length < count) await service.run(service.start([Note]));
  const { clock, replicas } = service;
  const host: any = replicas[0]!.replica.source;
  const warnings = () => clock.until(Promise.all(replicas.map(({ replica }) => replica.warnings())));
  const write = (error?: Error, bytes = 0) => {
    const put = jest
      .spyOn(host.objects, 'put')
      .mockImplementation(async () => (error ? Promise.reject(error) : 1));
    const value = encode({ object: { metadata: { name: 'x'.repeat(bytes) } }, actor: {} });
    return clock
      .until(host.bucket.put('notes.default.ann', value).catch(() => {}))
      .finally(() => put.mockRestore());
  };
  const failFor = async (seconds: number, error: Error) => {
    for (let at = 0; at < seconds; at += 2) await write(error).then(() => clock.advance(2_000));
  };
  return { ...service, warnings, write, failFor };
}

test('writes that keep failing are reported without their keys, until one is stored or none fails', async () => {
  const { clock, warnings, write, failFor } = await start();
  await failFor(12, staleRevision('troupe_dev', 'notes.default.ann', 1, 2));
  await failFor(8, UNSURE);
  expect(await warnings()).toEqual([[]]);
  for (const end of [write, () => clock.advance(120_000)]) {
    await failFor(12, UNSURE);
    expect(await warnings()).toEqual([
      [expect.stringMatching(/^writes to the store keep failing(?!.*\.ann)/)],
    ]);
    await end();
    expect(await warnings()).toEqual([[]]);
  }
});

test('a full store is reported at once, until a write of that size fits', async () => {
  const { warnings, write } = await start();
  await write(storeFull('raise the quota'), 1_000);
  await write();
  expect(await warnings()).toEqual([[expect.stringContaining('the store is full: raise the quota')]]);
  await write(undefined, 1_000);
  expect(await warnings()).toEqual([[]]);
});

test('every replica reports a loss for as long as the server does', async () => {
  injectLimits(LOSS_LIMITS, { checkMs: 2_000, reuseMs: 1_000 });
  const { clock, network, warnings } = await start(2);
  for (const bytes of [0, 70, 0]) {
    network.buckets.get('troupe_dev')!.lostBytes = bytes;
    await clock.advance(4_000);
    const expected = bytes > 0 ? [expect.stringMatching(/has lost messages.*70 bytes/)] : [];
    expect(await warnings()).toEqual([expected, expected]);
  }
});

test('a store that cannot be asked needs cleaning once for each leader', async () => {
  const world = new RuntimeWorld();
  const { bucket, losses } = await world.host('h1');
  const after = async (answer: string | number) => {
    bucket.lostBytes = async () =>
      typeof answer === 'number' ? answer : Promise.reject(tooManyRemoved({ maxRemoved: 9, leader: answer }));
    losses.reset();
    losses.check();
    await world.clock.advance(100);
    return [losses.needsCleaning, losses.bytes];
  };
  expect(await after('a')).toEqual([true, 0]);
  expect(await after(70)).toEqual([false, 70]);
  expect(await after('a')).toEqual([false, 70]);
  expect(await after('b')).toEqual([true, 70]);
  expect(await after(0)).toEqual([false, 0]);
});

test('a file system that reports no size does not count as full', () => {
  expect([diskGauge('/proc', new RuntimeWorld().clock)(), hasFreeDiskSpace('/proc')]).toEqual([
    Infinity,
    true,
  ]);
});
