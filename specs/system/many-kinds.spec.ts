// Replicas with many kinds on a real nats-server: their consumers, and a replica of the last release beside them.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { Kvm } from '@nats-io/kv';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import { assign, createMachine } from 'xstate';
import { defineKind, hostKinds, startCluster } from '../../index.ts';
import { type App, serve } from '../../library/actors/index.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(120_000);

const LIMITED = `${JETSTREAM}
accounts { A { jetstream { max_consumers: 10 }, users: [{ user: a, password: a }] } }
no_auth_user: a`;

/** The search for timers, the indexer, compaction and the sweep of logs each take a consumer for a moment. */
const BACKGROUND_READS = 4;

/** As text, so that the replicas of both releases run the same machine. */
const COUNTERS = `(length, { assign, createMachine, defineKind }) => Array.from({ length }, (_, index) => defineKind({
  kind: 'Counter' + index,
  machine: createMachine({ context: { n: 0 }, on: { add: { actions: assign({ n: ({ context }) => context.n + 1 }) } } }),
  replies: { add: ({ context }) => context.n },
}))`;
const counters = (length: number): any[] =>
  new Function(`return ${COUNTERS}`)()(length, { assign, createMachine, defineKind });

/** Resolves to the different counts. */
async function addToEach(app: Pick<App, 'actor'>, kinds: any[], ids = 'a') {
  const asks = kinds.flatMap((kind) => [...ids].map((id) => app.actor(kind, id).ask({ type: 'add' })));
  return [...new Set(await Promise.all(asks))];
}

async function consumers(connection: NatsConnection, bucket: string): Promise<number> {
  const reply = await connection.request(`$JS.API.STREAM.INFO.KV_${bucket}`, '', { timeout: 30_000 });
  return reply.json<any>().state.consumer_count;
}

/** Returns a function for the most consumers that the object bucket has had at once, by the server's advisories. */
async function trackConsumers(connection: NatsConnection): Promise<() => number> {
  let [count, most] = [0, 0];
  connection.subscribe('$JS.EVENT.ADVISORY.CONSUMER.*.KV_troupe_dev.*', {
    callback(_error, { subject }) {
      count += Number(subject.includes('.CREATED.')) - Number(subject.includes('.DELETED.'));
      most = Math.max(most, count);
    },
  });
  await connection.flush();
  return () => most;
}

test('a replica has at most 13 consumers while it starts 50 kinds and serves 50 lists', async () => {
  await using server = await userNats(JETSTREAM);
  await using connection = await connect({ servers: server.url });
  const most = await trackConsumers(connection);
  const kinds = counters(50);
  const start = () => serve({ nats: server.url, kinds, limits: { shards: 2 } });
  {
    await using first = await start();
    await addToEach(first, kinds, 'abc');
    const objects = await new Kvm(connection).open('troupe_dev');
    await until('the index is built', async () => (await objects.get('indexes._.checkpoint')) ?? undefined);
  }
  await using app = await start();
  await Promise.all(kinds.map((kind) => app.resource(kind).list({ fieldSelector: 'stuck=true' })));
  await app.metrics();
  await until('four remain', async () => (await consumers(connection, 'troupe_dev')) === 4 || undefined);
  // The view, the timers, the garbage collector and the indexer hold one each.
  // Reads of the index take up to four, and a scan of a kind one.
  expect(most()).toBeGreaterThan(4);
  expect(most()).toBeLessThanOrEqual(4 + 4 + 1 + BACKGROUND_READS);
});

test('a replica of serve runs 50 kinds in an account that allows 10 consumers', async () => {
  await using server = await userNats(LIMITED);
  await using connection = await connect({ servers: server.url });
  const most = await trackConsumers(connection);
  const kinds = counters(50);
  await using app = await serve({ nats: server.url, kinds });
  expect(await addToEach(app, kinds)).toEqual([1]);
  expect(await consumers(connection, 'troupe_dev_leases')).toBe(1);
  await until(
    'only the view has one',
    async () => (await consumers(connection, 'troupe_dev')) === 1 || undefined,
  );
  expect(most()).toBeLessThanOrEqual(1 + BACKGROUND_READS);
});

test('each replica of hostKinds adds one consumer, and hands over all of its kinds', async () => {
  await using server = await userNats(LIMITED);
  await using connection = await connect({ servers: server.url });
  await using cluster = await startCluster({ nats: { servers: server.url }, nodes: 0 });
  const definitions = counters(12);
  const first = await hostKinds({ servers: server.url, definitions });
  expect(await addToEach(cluster, definitions)).toEqual([1]);
  await using second = await hostKinds({ servers: server.url, definitions });
  expect(await consumers(connection, 'troupe_dev_leases')).toBe(3);
  await first.close();
  expect(await addToEach(second, definitions)).toEqual([2]);
});

test('a replica of the last release shares the actors, takes them over and hands them back', async () => {
  const script = join(import.meta.dirname, '../../setup/last-release.mjs');
  const cwd = execFileSync(process.execPath, [script], { encoding: 'utf8' }).trim();
  await using server = await userNats(JETSTREAM);
  await using connection = await connect({ servers: server.url });
  const program = `
    import { defineKind, serve } from 'troupe/actors';
    import { assign, createMachine } from 'xstate';
    const kinds = (${COUNTERS})(3, { assign, createMachine, defineKind });
    await serve({ nats: '${server.url}', name: 'old', kinds });`;
  const kinds = counters(3);
  const add = (app: App) => addToEach(app, kinds, 'abcdefgh');
  await using first = await serve({ nats: server.url, name: 'first', kinds });
  const leases = await new Kvm(connection).open('troupe_dev_leases');
  const keys = kinds.flatMap(({ kind }) => [...Array(64).keys()].map((shard) => `${kind.plural}.${shard}`));
  const untilOldHolds = (...counts: number[]) =>
    until(`the old replica holds ${counts.join(' or ')} shards of each kind`, async () => {
      const all = await Promise.all(keys.map((key) => leases.get(key)));
      const held = all.filter((one) => one?.json<any>().host === 'old').length;
      return counts.includes(held / kinds.length) || undefined;
    });
  // The replica that runs the indexer has the smaller share.
  const shares = [29, 35];
  expect(await add(first)).toEqual([1]);
  const old = spawn(process.execPath, ['--input-type=module', '--eval', program], { cwd, stdio: 'inherit' });
  try {
    await untilOldHolds(...shares);
    expect(await add(first)).toEqual([2]);
    await first.close();
    await untilOldHolds(64);
    await using second = await serve({ nats: server.url, name: 'second', kinds });
    await untilOldHolds(...shares);
    old.kill('SIGTERM');
    const [counts] = await Promise.all([add(second), once(old, 'close')]);
    expect([counts, await add(second)]).toEqual([[3], [4]]);
  } finally {
    old.kill('SIGKILL');
  }
}, 600_000);
