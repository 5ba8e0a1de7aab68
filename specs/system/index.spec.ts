// Stored timers fire on a real server: beside the last release, after a rollback to it, without spare consumers, and
// after damage to an entry of the index.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Kvm } from '@nats-io/kv';
import { connect } from '@nats-io/transport-node';
import { assign, createMachine } from 'xstate';
import { clusterId, preferredHost } from '../../actors/runtime/index.ts';
import { connectNats, silentTrace, systemClock, systemRandom } from '../../index.ts';
import { type App, defineKind, serve } from '../../library/actors/index.ts';
import { shardOf } from '../../messaging/identity.ts';
import { LIST_LIMITS } from '../../messaging/nats/lost-messages.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { injectLimits } from '../support/limits.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(300_000);

/** As text, so that the replicas of both releases run the same machine. */
const ALARM = `({ assign, createMachine, defineKind }) => defineKind({ kind: 'Alarm', machine: createMachine({
  context: { ms: 0 },
  initial: 'off',
  states: {
    off: { on: { set: { target: 'set', actions: assign({ ms: ({ event }) => event.ms }) } } },
    set: { after: { due: 'rung' } },
    rung: {},
  },
}, { delays: { due: ({ context }) => context.ms } }) })`;
const Alarm = new Function(`return ${ALARM}`)()({ assign, createMachine, defineKind });
const PLURAL = 'alarms_actors_troupe_dev';

async function fixture(config: string, environment = process.env) {
  const server = await userNats(config, {}, environment);
  const connection = await connect({ servers: server.url });
  const read = async (key: string, bucket = 'troupe_dev') => {
    const entry = await (await new Kvm(connection).open(bucket)).get(key);
    return entry?.operation === 'PUT' ? entry.json<any>() : undefined;
  };
  const untilAll = async (ids: string[], check: (id: string) => Promise<unknown>) => {
    for (const id of ids) await until(`${id}: ${check}`, async () => (await check(id)) || undefined);
  };
  const entryOf = (id: string) => read(`index-wake._.${PLURAL}=2Fdefault=2F${id}`);
  return {
    server,
    url: server.url,
    read,
    start: (name: string, options = {}) => serve({ nats: server.url, name, kinds: [Alarm], ...options }),
    untilIndexed: (ids: string[]) => untilAll(ids, entryOf),
    untilUnindexed: (ids: string[]) => untilAll(ids, async (id) => !(await entryOf(id))),
    untilRung: (ids: string[]) =>
      untilAll(ids, async (id) => (await read(`${PLURAL}.default.${id}`)).actor.value === 'rung'),
    [Symbol.asyncDispose]: () => connection.close().then(() => server[Symbol.asyncDispose]()),
  };
}

async function set(app: App, prefix: string, length: number, ms: number) {
  const ids = Array.from({ length }, (_, at) => prefix + at);
  await Promise.all(ids.map((id) => app.actor(Alarm, id).send({ type: 'set', ms })));
  return ids;
}

function startLastRelease(url: string, name: string) {
  const script = join(import.meta.dirname, '../../setup/last-release.mjs');
  const cwd = execFileSync(process.execPath, [script], { encoding: 'utf8' }).trim();
  const program = `
    import { defineKind, serve } from 'troupe/actors';
    import { assign, createMachine } from 'xstate';
    await serve({ nats: '${url}', name: '${name}', kinds: [(${ALARM})({ assign, createMachine, defineKind })] });
    console.log('serving');`;
  return spawn(process.execPath, ['--input-type=module', '--eval', program], {
    cwd,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
}

/** Flips one bit of the stored message that has this text. Returns the folder of the stream's blocks. */
function damage(directory: string, bucket: string, text: string): string {
  const folder = join(directory, 'store/jetstream/$G/streams', `KV_${bucket}`, 'msgs');
  for (const name of readdirSync(folder).filter((one) => one.endsWith('.blk'))) {
    const bytes = readFileSync(join(folder, name));
    const at = bytes.indexOf(text);
    if (at < 0) continue;
    bytes[at + text.length + 16]! ^= 1;
    writeFileSync(join(folder, name), bytes);
    return folder;
  }
  throw new Error(`no block has "${text}"`);
}

async function storeAt(servers: string, options = {}) {
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace, name: 'spec' };
  const { store, close } = await connectNats({ ...ports, ...options, servers });
  return Object.assign(store, { [Symbol.asyncDispose]: close });
}

async function replace(bucket: Bucket, key: string, length: number) {
  const { value } = (await bucket.get(key))!;
  await Promise.all(Array.from({ length }, () => bucket.put(key, value)));
}

describe.each([
  ['nats', () => process.env],
  ['newer nats', () => newerServer],
])('on %s', (_, environment) => {
  test('the audit restores a damaged entry after a restart, also for the last release', async () => {
    await using site = await fixture(JETSTREAM, environment());
    const shard = shardOf(clusterId('dev'), 64);
    const name = [...'abcdefghijklmnopqrstuvwxyz'].find((one) => preferredHost(shard, [one, 'old']) === one)!;
    await using first = await site.start(name);
    const ids = await set(first, 'a', 80, 25_000);
    await site.untilIndexed(ids);
    await set(first, 'later', 130, 86_400_000);
    const revision = async () => (await site.read('indexes._.checkpoint'))?.object.status.revision;
    await until('the checkpoint has passed the entries', async () => (await revision()) > 250 || undefined);
    await first.close();
    const key = `index-wake._.${PLURAL}=2Fdefault=2Fa40`;
    await site.server.restart(() => damage(site.server.directory, 'troupe_dev', key));
    const warnings: string[] = [];
    const warn = (...line: unknown[]) => void warnings.push(JSON.stringify(line));
    const old = startLastRelease(site.url, 'old');
    try {
      await once(old.stdout, 'data');
      await using second = await site.start(name, { logger: { debug() {}, info() {}, warn, error: warn } });
      await until('the repair is logged', () => warnings.find((line) => line.includes(key)));
      expect(await second.metrics()).toMatch(/^troupe_index_repairs_total\{.*fault="missing".*\} 1$/m);
      await second.close();
      await site.untilRung(ids);
    } finally {
      old.kill('SIGKILL');
    }
  });

  test('a bucket tells when its server reports lost messages', async () => {
    await using server = await userNats(JETSTREAM, {}, environment());
    const withBucket = async (work: (bucket: Bucket) => Promise<unknown>) => {
      await using store = await storeAt(server.url);
      return await work(await store.bucket('spec'));
    };
    await withBucket(async (bucket) => {
      for (const key of ['one', 'two', 'three']) await bucket.put(key, Buffer.alloc(64));
      expect(await bucket.lostBytes!()).toBe(0);
    });
    // The server checks its blocks only if it lacks their summary, as after a crash.
    await server.restart(() => {
      const folder = damage(server.directory, 'spec', '$KV.spec.two');
      for (const name of readdirSync(folder)) if (!name.endsWith('.blk')) rmSync(join(folder, name));
    });
    expect(await withBucket((bucket) => bucket.lostBytes!())).toBeGreaterThan(0);
  });

  test('a list of removed messages that exceeds max_payload is not requested through a leaf node', async () => {
    const start = (config: string) => userNats(`max_payload: 4096\n${config}`, {}, environment());
    await using hub = await start(
      'jetstream { store_dir: store, domain: hub }\nleafnodes { host: "127.0.0.1", port: -1 }',
    );
    const remote = await hub.logged(/leafnode connections on (\S+)\n/);
    await using leaf = await start(`leafnodes { remotes: [{ url: "nats://${remote}" }] }`);
    await using near = await storeAt(hub.url);
    const bucket = await near.bucket('spec');
    for (const key of ['first', 'busy']) await bucket.put(key, Buffer.from('1'));
    await replace(bucket, 'busy', 1_200);
    expect(await bucket.lostBytes!()).toBe(0);
    await using far = await storeAt(leaf.url, { jsDomain: 'hub' });
    await expect((await far.bucket('spec')).lostBytes!()).rejects.toThrow(/more than 737 removed messages/);
  });
});

test('timers fire after a restart in an account that allows one consumer for each stream', async () => {
  await using site = await fixture(`${JETSTREAM}
    accounts { A { jetstream { max_consumers: 1 }, users: [{ user: a, password: a }] } }
    no_auth_user: a`);
  await using first = await site.start('first');
  const indexed = await set(first, 'a', 70, 12_000);
  await site.untilIndexed(indexed);
  await until('there is a checkpoint', () => site.read('indexes._.checkpoint'));
  const recent = await set(first, 'b', 5, 5_000);
  await first.close();
  await using _second = await site.start('second');
  await site.untilRung([...indexed, ...recent]);
  await site.untilUnindexed(indexed);
});

test('timers fire while the last release is the compactor, after a rollback, and after the next upgrade', async () => {
  await using site = await fixture(JETSTREAM);
  const shard = shardOf(clusterId('dev'), 64);
  const name = [...'abcdefghijklmnopqrstuvwxyz'].find(
    (one) => preferredHost(shard, [one, 'first', 'second']) === one,
  )!;
  await using first = await site.start('first');
  const indexed = await set(first, 'a', 70, 12_000);
  await site.untilIndexed(indexed);
  const old = startLastRelease(site.url, name);
  try {
    await once(old.stdout, 'data');
    await first.close();
    await site.untilRung(indexed);
    await using second = await site.start('second');
    const handedOver = await set(second, 'b', 20, 6_000);
    await second.close();
    await using third = await site.start('first');
    await site.untilRung(handedOver);
    const distant = await set(third, 'c', 20, 86_400_000);
    const takenOver = await set(third, 'd', 20, 3_000);
    expect(await site.read(`shards.${shard}`, 'troupe_dev_leases')).toMatchObject({ host: name });
    old.kill('SIGKILL');
    await site.untilRung(takenOver);
    await site.untilIndexed(distant);
    await site.untilUnindexed(indexed);
  } finally {
    old.kill('SIGKILL');
  }
});

test.each([0, 300])(
  'a loss reaches the log, health and metrics after %i replaced values',
  async (replaced) => {
    injectLimits(LIST_LIMITS, { short: 100 });
    await using site = await fixture(JETSTREAM, newerServer);
    const errors: string[] = [];
    const logger = {
      debug() {},
      info() {},
      warn() {},
      error: (_: unknown, text: string) => errors.push(text),
    };
    await using first = await site.start('first', { logger });
    await using store = await storeAt(site.url);
    await replace(await store.bucket('troupe_dev'), 'clusters._.dev', replaced);
    await set(first, 'a', 2, 86_400_000);
    expect(await (await store.bucket('troupe_dev')).lostBytes!()).toBe(0);
    expect([errors, await first.health()]).toEqual([[], { live: true, ready: true }]);
    await first.close();
    await site.server.restart(() => {
      const folder = damage(site.server.directory, 'troupe_dev', `${PLURAL}.default.a1`);
      for (const name of readdirSync(folder)) if (!name.endsWith('.blk')) rmSync(join(folder, name));
    });
    await using second = await site.start('second', { logger });
    await until('the loss is logged', () => errors.find((text) => text.includes('has lost messages')));
    await using third = await site.start('third', { logger });
    for (const app of [second, third]) {
      expect(await app.health()).toMatchObject({
        warnings: [expect.stringContaining('has lost messages')],
      });
      expect(await app.metrics()).toMatch(/^troupe_store_lost_bytes\S* [1-9]/m);
    }
  },
);
