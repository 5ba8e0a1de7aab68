// Compaction on real servers: erasure from disk, account quotas, and buckets that deny deletes.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '@nats-io/transport-node';
import { retentionChecks } from '../../cli/doctor/retention-checks.ts';
import { findServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import { type ClusterOptions, startCluster } from '../../library/cluster.ts';
import { clock, codeOf } from '../conformance/worlds.ts';
import { newerServer } from '../support/newer-server.ts';
import { configMapOf, secretOf } from '../support/retention.ts';

const QUOTA_BYTES = 8 * 2 ** 20;
const LOGIN = { user: 'spec', pass: 'spec' };
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function startServer(environment: NodeJS.ProcessEnv) {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-retention-'));
  cleanups.push(() => rmSync(directory, { recursive: true }));
  const account = `jetstream { max_file: ${QUOTA_BYTES} }, users: [{ user: spec, password: spec }]`;
  const file = join(directory, 'nats.conf');
  writeFileSync(file, `jetstream { store_dir: "${directory}" }\naccounts { small { ${account} } }\n`);
  const child = spawn(findServer(environment), ['-c', file, '-a', '127.0.0.1', '-p', '-1']);
  const exited = once(child, 'exit');
  cleanups.push(() => child.kill() && exited);
  let log = '';
  child.stderr.on('data', (chunk) => {
    log += chunk;
  });
  await eventually(() => expect(log).toContain('Server is ready'));
  const nats = { servers: /client connections on (\S+)/.exec(log)![1]!, ...LOGIN };
  const open = async (options: ClusterOptions = {}) => {
    const cluster = await startCluster({ nats, nodes: 0, limits: { tombstoneGraceMs: 500 }, ...options });
    cleanups.push(() => cluster.close());
    return { cluster, bucket: cluster.hosts[0]!.kernel.bucket };
  };
  const isOnDisk = (value: string) => spawnSync('grep', ['-rqF', btoa(value), directory]).status === 0;
  return { nats, open, isOnDisk };
}

async function eventually(check: () => unknown): Promise<unknown> {
  for (const until = clock.monotonic() + 30_000; ; await clock.sleep(100)) {
    try {
      return await check();
    } catch (error) {
      if (clock.monotonic() > until) throw error;
    }
  }
}

describe.each([
  ['nats', process.env],
  ['newer nats', newerServer],
])('compaction on %s', (_name, environment) => {
  test('replaced and deleted Secret values are erased from disk', async () => {
    const { open, isOnDisk } = await startServer(environment);
    const { cluster } = await open();
    const values = ['the replaced value', 'the deleted value', 'the current value'] as const;
    const { resourceVersion } = (await cluster.create(secretOf('a', values[0]))).metadata;
    await cluster.create(secretOf('b', values[1]));
    await eventually(() => expect(values.map(isOnDisk)).toEqual([true, true, false]));
    await cluster.replace(secretOf('a', values[2]));
    await cluster.delete('secrets', 'b');
    await eventually(() => expect(values.map(isOnDisk)).toEqual([false, false, true]));
    expect(await codeOf(cluster.get('secrets', 'a', { resourceVersion }))).toBe('GONE');
  });

  test('accepts churn of four times the account quota, and a new host sees only the remaining objects', async () => {
    const { open } = await startServer(environment);
    const { cluster, bucket } = await open();
    const kept = await cluster.create(configMapOf('kept', 'value'));
    for (let index = 0; index < 320; index += 1) {
      await cluster.create(configMapOf(`c${index}`, 'x'.repeat(QUOTA_BYTES / 80)));
      await cluster.delete('configmaps', `c${index}`);
    }
    await eventually(async () => expect((await bucket.usage()).keys).toBeLessThan(60));
    expect((await bucket.usage()).freeBytes).toBeGreaterThan(QUOTA_BYTES / 2);
    await cluster.close();
    expect((await (await open()).cluster.list('configmaps')).items).toEqual([kept]);
  });

  test('an account that is full of history becomes writable again', async () => {
    const { nats, open } = await startServer(environment);
    const first = await open();
    await first.cluster.close();
    const raw = await connect(nats);
    cleanups.push(() => raw.close());
    for (const size of [500_000, 20_000, 500, 10]) {
      const write = () => raw.request(`$KV.troupe_dev.filler._.s${size}`, 'x'.repeat(size));
      for (let count = 0; count < 64; count += 1) if ((await write()).string().includes('error')) break;
    }
    const { cluster } = await open();
    const created = await eventually(() => cluster.create(configMapOf('a', 'x'.repeat(500_000))));
    expect(await cluster.get('configmaps', 'a')).toEqual(created);
  });

  test('a bucket that denies deletes is purged, and doctor reports that it cannot erase', async () => {
    const { nats, open } = await startServer(environment);
    const raw = await connect(nats);
    cleanups.push(() => raw.close());
    const stream = { name: 'KV_troupe_dev', subjects: ['$KV.troupe_dev.>'], max_msgs_per_subject: 64 };
    await raw.request(
      '$JS.API.STREAM.CREATE.KV_troupe_dev',
      JSON.stringify({ ...stream, deny_delete: true }),
    );
    const { cluster, bucket } = await open();
    await cluster.create(secretOf('a', 'old'));
    const current = await cluster.replace(secretOf('a', 'new'));
    await eventually(async () => expect(await bucket.history('secrets.default.a')).toHaveLength(1));
    expect(await cluster.get('secrets', 'a')).toEqual(current);
    expect(JSON.stringify(await retentionChecks(bucket, 'dev'))).toContain('deny_delete');

    // A watcher that is behind during a purge still gets the writes of other keys.
    const watch = bucket.watch({ fromRevision: await bucket.lastRevision() })[Symbol.asyncIterator]();
    await watch.next();
    for (let n = 0; n < 700; n += 1) await bucket.put(`widgets.default.w${n}`, new Uint8Array(1));
    await cluster.replace(secretOf('a', 'newest'));
    await eventually(async () => expect(await bucket.history('secrets.default.a')).toHaveLength(1));
    const keys: string[] = [];
    while (!keys.includes('secrets.default.a')) keys.push((await watch.next()).value.entry?.key ?? '');
    await watch.return?.();
    expect(keys.filter((key) => key.startsWith('widgets.'))).toHaveLength(700);
  });
});

test.each([
  ['nats', undefined],
  ['newer nats', newerServer],
])('%s: a compacted store holds the same objects after its server is killed', async (_name, environment) => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-retention-'));
  cleanups.push(() => rmSync(directory, { recursive: true }));
  const server = await startNatsServer({ directory, environment });
  cleanups.push(() => server.stop());
  const nats = { servers: server.url, ...server.credentials };
  const options = { nats, nodes: 0, historyRetention: { maxBytes: 2 ** 20 } };
  const first = await startCluster(options);
  cleanups.push(() => first.close());
  for (let index = 0; index < 300; index += 1) {
    const objectOf = index % 3 === 0 ? secretOf : configMapOf;
    await first.create(objectOf(`o${index}`, 'x'.repeat(40_000)));
    const { kind } = await first.replace(objectOf(`o${index}`, 'current'));
    if (index % 7 !== 0) await first.delete(kind, `o${index}`);
  }
  const { bucket, view } = first.hosts[0]!.kernel;
  await eventually(async () => expect(await bucket.history('secrets.default.o297')).toHaveLength(1));
  const contents = (source: typeof view) =>
    [...source.all('secrets'), ...source.all('configmaps')]
      .map(({ key, revision }) => `${key}@${revision}`)
      .sort();
  expect(contents(view)).toHaveLength(43);
  await first.close();
  await server.kill();
  await server.restart();
  const second = await startCluster(options);
  cleanups.push(() => second.close());
  const { kernel } = second.hosts[0]!;
  expect(contents(kernel.view)).toEqual(contents(view));
  for (const { key, revision } of view.all('secrets'))
    expect((await kernel.bucket.get(key))?.revision).toBe(revision);
  // Sums the entries, because after a kill the byte count of nats-server 2.9 can include removed ones.
  await eventually(async () => {
    let sizeBytes = 0;
    const fromRevision = (await kernel.bucket.usage()).firstRevision;
    for await (const event of kernel.bucket.watch({ fromRevision })) {
      if (event.type === 'current') break;
      sizeBytes += event.entry.value.length;
    }
    expect(sizeBytes).toBeLessThan(1.5 * 2 ** 20);
  });
});
