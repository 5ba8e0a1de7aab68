// How the retention policy of a cluster is set, and that it never keeps old values of Secrets.
import type { StartHostOptions } from '../../../actors/host.ts';
import { clusterId, plainRecord, writePlainRecord } from '../../../actors/runtime/index.ts';
import { retentionChecks } from '../../../cli/doctor/retention-checks.ts';
import { parseHistoryRetention } from '../../../cli/up/retention-flags.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { BASE_KINDS } from '../../support/kind-sets.ts';
import { configMapOf, secretOf } from '../../support/retention.ts';

const MINUTE = 60_000;

async function start(
  options: Partial<StartHostOptions> = {},
  world = new KernelWorld().withKinds(BASE_KINDS),
) {
  const host = await world.host('h1', options);
  const client = world.client();
  const { bucket } = host.kernel;
  const retained = async (key: string) => (await bucket.history(key)).map(({ operation }) => operation);
  return { world, clock: world.clock, host, client, bucket, kept: retained };
}

test('a store without a retention policy removes only old Secret values, and a policy persists once set', async () => {
  const world = new KernelWorld().withKinds(BASE_KINDS);
  const old = {
    apiVersion: 'troupe.dev/v1',
    kind: 'Cluster',
    metadata: { name: 'spec' },
    spec: { shards: 64 },
  };
  await writePlainRecord(
    await world.of('old').store.bucket('troupe_spec'),
    clusterId('spec'),
    plainRecord(old),
    0,
  );
  const { clock, client, bucket, kept: retained, host } = await start({}, world);
  for (const objectOf of [configMapOf, secretOf]) {
    await clock.until(client.create(objectOf('a', '1')));
    await clock.until(client.replace(objectOf('a', '2')));
  }
  await clock.advance(4_000);
  expect(await retained('secrets.default.a')).toEqual(['put']);
  await clock.advance(65 * MINUTE);
  expect(await retained('configmaps.default.a')).toEqual(['put', 'put']);
  expect(JSON.stringify(await retentionChecks(bucket, 'spec'))).toContain('--history-retention 1h');
  const second = await world.host('h2', { historyRetention: { maxAgeMs: MINUTE } });
  await clock.until(second.stop());
  await clock.until(host.stop());
  await world.host('h3');
  await clock.advance(5_000);
  expect(await retained('configmaps.default.a')).toEqual(['put']);
  expect(JSON.stringify(await retentionChecks(bucket, 'spec'))).toMatch(/kept for 1m.*up to revision \d+/);
});

test("doctor gives the store's age, and warns when cleaning has fallen behind", async () => {
  const { bucket } = await start({});
  const usage = await bucket.usage();
  const ageAt = async (removed: number) => {
    const aged = Object.create(bucket, { usage: { value: async () => ({ ...usage, removed }) } });
    return JSON.stringify((await retentionChecks(aged, 'spec'))[1]);
  };
  expect(await ageAt(60_000)).toContain('tracks 60000 removed entries, and cleaning starts above 50000');
  expect(await ageAt(60_000)).toContain('"ok"');
  expect(await ageAt(3_000_000)).toContain('upgrade every host and replica');
});

test('validates the retention flags and options', async () => {
  expect(parseHistoryRetention({}, 'up')).toBeUndefined();
  expect(parseHistoryRetention({ historyRetention: '2h' }, 'up')).toStrictEqual({ maxAgeMs: 120 * MINUTE });
  expect(parseHistoryRetention({ historyMaxBytes: '1Gi' }, 'up')).toStrictEqual({ maxBytes: 2 ** 30 });
  for (const text of ['', '0', '-1', 'soon']) {
    expect(() => parseHistoryRetention({ historyRetention: text }, 'up')).toThrow('at least 30s');
    expect(() => parseHistoryRetention({ historyMaxBytes: text }, 'up')).toThrow('at least 1Mi');
  }
  for (const bad of [{ maxAgeMs: 1 }, { maxBytes: Number.NaN }, { age: 1 }, '1h', 5])
    await expect(start({ historyRetention: bad as never })).rejects.toThrow('historyRetention');
});
