// Stored timers fire on a real server: beside the last release, after a rollback to it, and without spare consumers.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { Kvm } from '@nats-io/kv';
import { connect } from '@nats-io/transport-node';
import { assign, createMachine } from 'xstate';
import { clusterId, preferredHost } from '../../actors/runtime/index.ts';
import { type App, defineKind, serve } from '../../library/actors/index.ts';
import { shardOf } from '../../messaging/identity.ts';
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

async function fixture(config: string) {
  const server = await userNats(config);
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
    url: server.url,
    read,
    start: (name: string) => serve({ nats: server.url, name, kinds: [Alarm] }),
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
  const script = join(import.meta.dirname, '../../setup/last-release.mjs');
  const cwd = execFileSync(process.execPath, [script], { encoding: 'utf8' }).trim();
  await using site = await fixture(JETSTREAM);
  const shard = shardOf(clusterId('dev'), 64);
  const name = [...'abcdefghijklmnopqrstuvwxyz'].find(
    (one) => preferredHost(shard, [one, 'first', 'second']) === one,
  )!;
  const program = `
    import { defineKind, serve } from 'troupe/actors';
    import { assign, createMachine } from 'xstate';
    await serve({ nats: '${site.url}', name: '${name}', kinds: [(${ALARM})({ assign, createMachine, defineKind })] });
    console.log('serving');`;
  await using first = await site.start('first');
  const indexed = await set(first, 'a', 70, 12_000);
  await site.untilIndexed(indexed);
  const old = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    cwd,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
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
