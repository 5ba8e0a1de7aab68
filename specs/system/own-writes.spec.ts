// A watch that takes its process's writes from their acknowledgements must yield what the server's consumer does.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openBuckets } from '../../actors/resources/host-buckets.ts';
import { headersAfter, untilCurrent } from '../../actors/runtime/store/bucket-reads.ts';
import { type ObjectBucket, objectBucket } from '../../actors/runtime/store/object-bucket.ts';
import { type NatsServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import { encode } from '../../messaging/envelope.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { OWN_WRITE_LIMITS } from '../../messaging/nats/own-writes.ts';
import type { Bucket, Entry, World } from '../../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { untilStatus } from '../conformance/worlds.ts';
import { injectLimits } from '../support/limits.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(60_000);
const clock = systemClock();
const cluster = 'spec';

describe.each([
  ['installed', process.env],
  ['newer', newerServer],
])('the %s nats-server', (_name, environment) => {
  let directory: string;
  let server: NatsServer;
  let worlds: (World & { close(): Promise<void> })[];
  let bucket: ObjectBucket;
  let other: Bucket;
  let seen: Entry[];
  let stop: AbortController;
  let reading: Promise<void>;
  let stall: Promise<unknown> | undefined;
  let serial = 0;

  async function open() {
    const ports = { clock, random: systemRandom(), trace: silentTrace };
    const world = {
      ...ports,
      ...(await connectNats({ ...ports, ...server.credentials, servers: server.url, name: 'spec' })),
    };
    worlds.push(world);
    await openBuckets({ world, cluster });
    return objectBucket({ world, cluster });
  }

  async function read() {
    const options = { fromRevision: 1, headersOnly: true, takesOwnWrites: true, signal: stop.signal };
    for await (const event of bucket.watch(options)) {
      if (event.type === 'entry') seen.push(event.entry);
      await stall;
    }
  }

  async function writeEachSort(to: Bucket) {
    const key = `plans_spec.default.${serial++}`;
    const created = await to.update(key, encode(serial), 0, '["new"]');
    await expect(to.update(key, encode('late'), 1)).rejects.toMatchObject({ code: 'STALE_REVISION' });
    await to.delete(key, created, 'ann', encode('marker'), '["gone"]');
    await to.update(key, encode('again'), 0);
    await to.put(key, encode('any'));
  }

  async function untilInRun() {
    const { length } = seen;
    while (!seen.slice(length).at(-1)?.isOwn) await writeEachSort(bucket);
  }

  async function expectWholeLog() {
    const stored: Entry[] = [];
    const last = await untilCurrent(headersAfter(other, 0, {}), (entry) => stored.push(entry));
    await until('the watch has the last write', async () => seen.at(-1)?.revision === last || undefined);
    const header = ({ value: _value, createdAt: _createdAt, isOwn: _isOwn, ...rest }: Entry) => rest;
    expect(seen.map(header)).toEqual(stored.map(header));
    expect(bucket.epoch.revision).toBe(0);
  }

  beforeEach(async () => {
    injectLimits(OWN_WRITE_LIMITS, { minRun: 8, unreadBytes: 100_000 });
    directory = mkdtempSync(join(tmpdir(), 'troupe-own-'));
    server = await startNatsServer({ directory, environment });
    worlds = [];
    bucket = await open();
    other = await open();
    seen = [];
    stop = new AbortController();
    reading = read();
    await untilInRun();
  });
  afterEach(async () => {
    stop.abort();
    await reading;
    for (const world of worlds) await world.close();
    await server.stop();
    rmSync(directory, { recursive: true });
  });

  test('has the writes of another process, among its own and after them', async () => {
    const random = seededRandom(1);
    for (let round = 0; round < 6; round += 1) {
      await Promise.all(
        Array.from({ length: 40 }, () => writeEachSort(random.next() < 0.02 ? other : bucket)),
      );
      await untilInRun();
    }
    await writeEachSort(other);
    await expectWholeLog();
  });

  test('a reader that falls too far behind continues with a consumer', async () => {
    stall = Promise.all(Array.from({ length: 200 }, () => writeEachSort(bucket)));
    await stall;
    await expectWholeLog();
  });

  test('continues after a crash of the server', async () => {
    await server.kill();
    for (const { bus } of worlds) await untilStatus(bus, 'disconnected');
    await server.restart();
    for (const { bus } of worlds) await untilStatus(bus, 'connected');
    await writeEachSort(other);
    await untilInRun();
    await expectWholeLog();
  });

  test('the value of an own write proves to a purge that the log is the same', async () => {
    for (const witness of seen.filter(({ isOwn }) => isOwn).slice(-4)) {
      expect(await bucket.purgeAll!([], witness)).toBe(bucket.canPurge!());
      expect(await bucket.purgeAll!([], { ...witness, value: encode('other') })).toBe(false);
    }
  });
});
