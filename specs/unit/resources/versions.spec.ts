// The record versions of a built-in kind: its machine runs on upgraded records, and clients see the version error.
import { assign, setup } from 'xstate';
import type { ActorDefinition } from '../../../actors/resources/index.ts';
import type { ActorRecord } from '../../../actors/runtime/index.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { shardOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { counterKind } from '../../support/counter.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';

const id = { plural: 'counters', namespace: 'default', name: 'c' };
const counter = { apiVersion: 'spec/v1', kind: 'Counter', metadata: { name: 'c' } };

/** Version 2 renames the counter field and records the last step, which version 1 cannot represent. */
const machine = setup({
  types: {
    context: {} as { object: KubeObject; total: number; fired: number; last?: string },
    events: {} as { type: 'add' | 'object.deleted' },
    tags: {} as 'settled',
  },
}).createMachine({
  id: 'counter',
  context: { object: {} as KubeObject, total: 0, fired: 0 },
  initial: 'idle',
  on: {
    add: { actions: assign({ total: ({ context }) => context.total + 1, last: 'add' }) },
    'object.deleted': '.gone',
  },
  states: { idle: { tags: 'settled' }, gone: { type: 'final' } },
});

function withContext(record: ActorRecord, value: string, context: Record<string, unknown>): ActorRecord {
  return { object: record.object, actor: { ...record.actor, value, context } };
}

const older = counterKind();
const newer: ActorDefinition = {
  ...older,
  machine,
  effects: {},
  status: ({ value, context }) => ({ state: value, count: (context as any).total }),
  upgrades: [
    {
      name: 'convert',
      up: (record) => {
        const { count, ...rest } = record.actor.context as { count: number };
        return withContext(record, 'idle', { ...rest, total: count });
      },
      down: (record) => {
        const { total, last: _last, ...rest } = record.actor.context as { total: number; last?: string };
        return withContext(record, 'resting', { ...rest, count: total });
      },
    },
  ],
};

async function started() {
  const world = new KernelWorld();
  const bus = world.network.bus('asker');
  let number = 0;
  const ask = async (type: string, body?: unknown) => {
    number += 1;
    const subject = subjectsOf('spec').mail(shardOf(id, 64), id);
    const headers = { [HEADER.id]: `m${number}` };
    const request = bus.request(subject, encode({ type, body }), { timeoutMs: 20_000, headers });
    return decode((await world.clock.until(request)).data) as any;
  };
  const stored = async () => {
    const bucket = await world.network.store('reader').bucket('troupe_spec');
    return decode((await world.clock.until(bucket.get('counters.default.c')))!.value) as ActorRecord;
  };
  return { world, ask, stored };
}

test('upgrades an old record, and writes the new version once all hosts can read it', async () => {
  const { world, ask, stored } = await started();
  const first = await world.host('h1', { definitions: [older] });
  await ask('object.create', counter);
  await ask('add');
  expect((await stored()).actor).toMatchObject({ value: 'resting', context: { count: 1 } });
  const second = await world.host('h2', { definitions: [newer] });
  await world.clock.advance(8_000);
  await world.clock.until(first.stop());
  await world.clock.advance(1_000);
  expect(second.kernel.shardCount).toBe(64);
  await ask('add');
  const record = await stored();
  expect(record.actor).toMatchObject({ version: 2, value: 'idle', context: { total: 2, last: 'add' } });
  expect(record.object.status).toEqual({ state: 'idle', count: 2 });
});

test('a client gets the version error instead of a timeout when no host can read a record', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  await world.host('h2');
  const client = world.client();
  const names = ['a', 'b', 'c', 'd'];
  for (const name of names) await world.clock.until(client.create(podNamed(name)));
  const bucket = await world.clock.until(world.network.store('newer').bucket('troupe_spec'));
  for (const name of names) {
    const { key, value, revision } = (await world.clock.until(bucket.get(`pods.default.${name}`)))!;
    const { object, actor } = decode(value) as ActorRecord;
    await world.clock.until(
      bucket.update(key, encode({ object, actor: { ...actor, version: 9 } }), revision),
    );
  }
  const refused = names.map((name) => client.patch('pods', name, { metadata: {} }).catch((error) => error));
  for (const error of await world.clock.until(Promise.all(refused))) {
    expect(error).toMatchObject({ code: 'UNAVAILABLE' });
    expect(error.message).toMatch(/is stored in version 9 of its kind and this host reads up to 3/);
  }
});
