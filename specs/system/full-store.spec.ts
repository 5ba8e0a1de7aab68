// A store that reaches a limit of NATS rejects writes at once, accepts deletions, and recovers without a restart.
import { connect } from '@nats-io/transport-node';
import { encodeRecord, plainRecord } from '../../actors/runtime/index.ts';
import { RESERVE_KEY } from '../../actors/runtime/store/compaction/reserve.ts';
import { type Cluster, startCluster } from '../../library/cluster.ts';
import { isStoreFull } from '../../messaging/buckets.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { clock, codeOf, text } from '../conformance/worlds.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { configMapOf } from '../support/retention.ts';
import { expectPodRuns, JETSTREAM, userNats } from '../support/user-nats.ts';

const QUOTA_BYTES = 4 * 2 ** 20;
const LOGIN = { user: 'spec', pass: 'spec' };
const account = (limits: string) =>
  `${JETSTREAM}\naccounts { small { jetstream { ${limits} }, users: [{ user: spec, password: spec }] } }`;

/** Creates ever smaller objects until not even the smallest fits. Returns the rejected names and the last error. */
async function fill(cluster: Cluster): Promise<{ rejected: string[]; error: unknown }> {
  const rejected: string[] = [];
  let error: unknown;
  for (const size of [200_000, 10_000, 500, 0]) {
    for (let index = 0, isFull = false; !isFull; index += 1) {
      const name = `c${size}-${index}`;
      await cluster.create(configMapOf(name, 'x'.repeat(size))).catch((caught) => {
        if (!isStoreFull(caught)) throw caught;
        [isFull, error] = [true, caught];
        rejected.push(name);
      });
    }
  }
  return { rejected, error };
}

const gone = (what: string, get: () => Promise<unknown>) =>
  until(`${what} is gone`, async () => (await codeOf(get())) === 'NOT_FOUND' || undefined, 60_000);

describe.each([
  ['nats', process.env],
  ['newer nats', newerServer],
])('%s', (_name, environment) => {
  test.each([
    ['an account', `max_file: ${QUOTA_BYTES}`, 'JetStream quota of the NATS account'],
    [
      'a bucket',
      `max_mem: 64MB, max_file: ${2 * QUOTA_BYTES}, max_bytes_required: true`,
      'nats stream edit KV_troupe_dev',
    ],
  ])('%s that is full of current objects accepts every kind of deletion', async (_what, limits, advice) => {
    await using server = await userNats(account(limits), {}, environment);
    await using cluster = await startCluster({ nats: { servers: server.url, ...LOGIN }, hosts: 2 });
    const { bucket } = cluster.hosts[0]!.kernel;
    await expectPodRuns(cluster);
    await cluster.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'team' } });
    const large = configMapOf('held', 'x'.repeat(300_000));
    await cluster.create({ ...large, metadata: { name: 'held', finalizers: ['example.dev/hold'] } });
    await cluster.create({ ...large, metadata: { name: 'inner', namespace: 'team' } });
    await until(
      'the reserve is whole',
      async () => (await bucket.history(RESERVE_KEY)).length > 16 || undefined,
      30_000,
    );

    const { rejected, error } = await fill(cluster);
    expect(error).toMatchObject({ code: 'UNAVAILABLE', message: expect.stringContaining(advice) });

    await cluster.delete('configmaps', 'held');
    // Other writes must not take the space that the deletion needs to finish.
    const names = Array.from({ length: 200 }, (_, index) => `crowd${index}`);
    const write = (name: string) =>
      bucket.update(
        `configmaps.default.${name}`,
        encodeRecord(plainRecord(configMapOf(name, 'x'.repeat(50_000)))),
        0,
      );
    expect(new Set(await Promise.all(names.map((name) => codeOf(write(name)))))).toEqual(
      new Set(['UNAVAILABLE']),
    );
    await cluster.delete('pods', 'web');
    await gone('the pod', () => cluster.get('pods', 'web'));
    await cluster.patch('configmaps', 'held', { metadata: { finalizers: null } });
    await cluster.delete('namespaces', 'team');
    await gone('the namespace', () => cluster.get('namespaces', 'team'));

    await cluster.create(configMapOf('after', 'x'.repeat(400_000)));
    const stored = (await cluster.list('configmaps')).items.map(({ metadata }) => metadata.name);
    expect(stored).toEqual(expect.arrayContaining(['after', 'c200000-0']));
    expect(stored.filter((name) => ['held', ...rejected, ...names].includes(name))).toEqual([]);
  });

  test('a write that exceeds the quota of the account leaves its key readable and writable', async () => {
    await using server = await userNats(account('max_file: 100000'), {}, environment);
    const ports = { clock, random: systemRandom(), trace: silentTrace };
    const nats = await connectNats({ servers: server.url, name: 'spec', ...LOGIN, ...ports });
    try {
      const bucket = await nats.store.bucket('small');
      const revision = await bucket.put('k', text('first'));
      const large = new Uint8Array(100_000);
      expect(await bucket.update('k', large, revision).catch(isStoreFull)).toBe(true);
      expect(await bucket.get('k')).toMatchObject({ revision });
      expect(await bucket.update('k', text('second'), revision)).toBe(revision + 1);
    } finally {
      await nats.close();
    }
  });

  test('a bucket that gets a limit at its current size accepts a deletion', async () => {
    await using server = await userNats(JETSTREAM, {}, environment);
    await using cluster = await startCluster({ nats: { servers: server.url }, nodes: 0 });
    for (const name of ['large', 'kept']) await cluster.create(configMapOf(name, 'x'.repeat(500_000)));
    const { bucket } = cluster.hosts[0]!.kernel;
    await until(
      'the reserve is whole',
      async () => (await bucket.history(RESERVE_KEY)).length > 16 || undefined,
      30_000,
    );
    await using nats = await connect({ servers: server.url });
    const api = async (verb: string, body?: object) =>
      (await nats.request(`$JS.API.STREAM.${verb}.KV_troupe_dev`, JSON.stringify(body))).json<{
        config: object;
        state: { bytes: number };
      }>();
    // A limit below the current size would discard entries. This one leaves space for late writes, and filler values
    // use up the rest.
    const { config, state } = await api('INFO');
    await api('UPDATE', { ...config, max_bytes: state.bytes + 100_000 });
    for (let size = 2 ** 16; size >= 1; size /= 2)
      await nats.request(`$KV.troupe_dev.filler._.s${size}`, 'x'.repeat(size));
    await cluster.delete('configmaps', 'large');
    await cluster.create(configMapOf('after', 'x'.repeat(100_000)));
    expect((await cluster.list('configmaps')).items.map(({ metadata }) => metadata.name)).toEqual([
      'after',
      'kept',
    ]);
  });
});
