// The fact stream on real servers: replay, retention limits, and delivery across crashes and restores.
import { loadSnapshot, takeSnapshot } from '../../daemon/store/snapshot.ts';
import { Client, type Fact, startCluster, startHost, TroupeError } from '../../index.ts';
import { type HistoryServer, historyServer } from '../support/history.ts';
import { podNamed } from '../support/kernel-world.ts';
import { newerServer } from '../support/newer-server.ts';
import { startRealCluster } from '../support/real-cluster.ts';
import { configMapOf, secretOf } from '../support/retention.ts';

const STREAM = 'troupe_dev_facts';
const nameOf = ({ subject, type }: Fact) => `${subject.split('.')[2]} ${type.split('.')[3]}`;

async function until(last: string, facts: AsyncIterable<Fact>): Promise<Fact[]> {
  const seen: Fact[] = [];
  for await (const fact of facts) {
    seen.push(fact);
    if (nameOf(fact) === last) break;
  }
  return seen;
}

/** All stored facts of ConfigMaps, up to a marker that is created now. */
async function stored(client: Client, marker = 'end'): Promise<string[]> {
  await client.create(configMapOf(marker, ''));
  return (await until(`${marker} created`, client.facts('configmaps', { since: 1 })))
    .slice(0, -1)
    .map(nameOf);
}

const clientOf = ({ world: { bus, clock, random } }: HistoryServer) =>
  new Client({ bus, clock, random, cluster: 'dev' });

describe.each([
  ['nats', process.env],
  ['newer nats', newerServer],
])('stored facts on %s', (_name, environment) => {
  let server: HistoryServer;
  const jetStream = (verb: string, body = {}) =>
    server.request(`$JS.API.STREAM.${verb}.${STREAM}`, JSON.stringify(body));
  beforeEach(async () => {
    server = await historyServer(environment);
  });
  afterEach(() => server.close());

  test('facts are replayed and followed, with the IDs of the live facts', async () => {
    const cluster = await server.open({ nodes: 1, hosts: 2, factRetention: {} });
    const live = until('web ready', cluster.facts('pods'));
    const since = (await cluster.create(secretOf('s', 'a value'))).metadata.resourceVersion!;
    const followed = until('web deleted', cluster.facts('pods.default.*', { since }));
    const { uid } = (await cluster.create(podNamed('web'))).metadata;
    const committed = (await live)
      .filter(({ data }) => data.revision > 0)
      .map(({ id, type, data }) => ({ id, type, data }));
    await cluster.delete('pods', 'web');
    const facts = await followed;
    expect(facts.slice(0, committed.length)).toMatchObject(committed);
    expect(facts.at(-1)).toMatchObject({ type: 'dev.troupe.pod.deleted', data: { uid } });
    expect(await until('web deleted', cluster.facts('pods', { since: facts[0]!.data.revision }))).toEqual(
      facts.slice(1),
    );
    const { message } = await jetStream('MSG.GET', {
      last_by_subj: 'troupe.dev.stored.secrets.default.s.created',
    });
    expect(atob(message.hdrs)).toContain(`Nats-Msg-Id: secrets.default.s/${since}/created`);
    expect(atob(message.data)).not.toContain(btoa('a value'));
    await jetStream('PURGE', { seq: message.seq });
    await expect(cluster.facts('>', { since: 1 }).next()).rejects.toMatchObject({
      code: 'GONE',
      details: { oldestRevision: since },
    });
  });

  test.each(['update', 'delete'] as const)(
    'a host that crashes between commit and publish loses no fact: %s',
    async (write) => {
      const world = await server.connect();
      const host = await startHost({ world, cluster: 'dev', name: 'h1', factRetention: {} });
      server.cleanups.push(host.crash);
      const client = clientOf(server);
      await stored(client, 'a');
      const live = client.facts('configmaps');
      const before = (await jetStream('INFO')).state.last_seq;
      const { bucket } = host.kernel;
      const commit = bucket[write].bind(bucket) as (...args: unknown[]) => Promise<number>;
      const crashed = new Promise((resolve) => {
        bucket[write] = async (...args: unknown[]) => {
          if (args[0] !== 'configmaps.default.a') return commit(...args);
          host.crash();
          await commit(...args);
          resolve(world.close());
          return new Promise(() => {});
        };
      });
      const request = write === 'delete' ? client.delete('cm', 'a') : client.replace(configMapOf('a', '2'));
      await crashed;
      expect((await jetStream('INFO')).state.last_seq).toBe(before);
      await server.open();
      await request;
      expect(await stored(client)).toEqual(['a created', write === 'delete' ? 'a deleted' : 'a changed']);
      expect((await until('end created', live)).map(nameOf)).toEqual(['end created']);
    },
  );

  test('lost appends and acknowledgements cause no gap or duplicate, even outside the duplicate window', async () => {
    const world = await server.connect();
    const request = world.bus.request.bind(world.bus);
    let appends = 0;
    world.bus.request = async (subject, data, options) => {
      if (!subject.includes('.stored.configmaps.') || ++appends > 3) return request(subject, data, options);
      // Another ID keeps JetStream from deduplicating the retry.
      const headers = { ...options.headers, 'Nats-Msg-Id': `${appends}` };
      if (appends !== 2) await request(subject, data, { ...options, headers });
      throw new TroupeError('TIMEOUT', 'lost');
    };
    server.cleanups.push((await startHost({ world, cluster: 'dev', name: 'h1', factRetention: {} })).stop);
    const client = clientOf(server);
    for (const name of ['a', 'b']) await client.create(configMapOf(name, ''));
    expect(await stored(client)).toEqual(['a created', 'b created']);
  });

  test('fact retention is off by default, stays on across a restore, and can be changed and turned off', async () => {
    let cluster = await server.open();
    const hasOutbox = async (name: string) => {
      await cluster.create(configMapOf(name, ''));
      const entry = await cluster.hosts[0]!.kernel.bucket.get(`configmaps.default.${name}`);
      return Buffer.from(entry!.value).includes('outbox');
    };
    expect(await hasOutbox('off')).toBe(false);
    expect(await server.troupe(cluster, 'facts --since 1h')).toContain('--fact-retention');
    await cluster.close();
    cluster = await server.open({ factRetention: {} });
    expect(await hasOutbox('on')).toBe(true);
    expect(await stored(cluster, 'a')).toEqual(['on created']);
    await cluster.close();
    const access = { ...server.world, cluster: 'dev' };
    await loadSnapshot(access, (await takeSnapshot(access))!);
    cluster = await server.open({ factRetention: { maxAgeMs: 60_000 } });
    expect(await stored(cluster)).toEqual(['on created', 'a created']);
    expect((await jetStream('INFO')).config.max_age).toBe(60e9);
    await cluster.close();
    cluster = await server.open({ factRetention: false });
    expect(await hasOutbox('off-again')).toBe(false);
  });
});

test('rejects invalid limits, and fact retention on an in-memory cluster', async () => {
  await expect(startCluster({ factRetention: { maxAgeMs: 1 } })).rejects.toThrow('factRetention.maxAgeMs');
  await expect(startCluster({ factRetention: {} })).rejects.toThrow('JetStream');
});

test('troupe up --fact-retention keeps facts across a killed host', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated', flags: ['--fact-retention', '2h'] });
  try {
    await cluster.client.create(configMapOf('a', '1'));
    await cluster.restarted('host', await cluster.kill('host'));
    await cluster.client.delete('cm', 'a');
    const { stdout } = await cluster.troupe('facts', 'cm/a', '--since', '1h', '--count', '2');
    expect(stdout).toMatch(/default\/a {2}created.*\n.*default\/a {2}deleted/);
    expect((await cluster.troupe('history', 'cm/a')).stdout).toMatch(/ADDED.*\n.*DELETED/);
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
}, 120_000);
