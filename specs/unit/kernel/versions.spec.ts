// A rolling upgrade: hosts that know two versions of a kind's records side by side. The newer writes what the older can
// read until all can read more; what was written in the newer version the older one leaves alone.
import { assign, setup } from 'xstate';
import type { ActorDefinition } from '../../../actors/kernel/registry/definition.ts';
import { downgraded, upgraded, versionOf } from '../../../actors/kernel/registry/versions.ts';
import type { ActorRecord } from '../../../actors/kernel/store/record.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { shardOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { counterKind } from '../../support/counter.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';

const id = { plural: 'counters', namespace: 'default', name: 'c' };
const counter = { apiVersion: 'spec/v1', kind: 'Counter', metadata: { name: 'c' } };

/** Version 2 counts under another name and remembers the last step, which version 1 cannot say. */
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

test('a record of the former version is read, upgraded and written as all hosts can read it', async () => {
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

test('while an older host lives, the newer writes what the older can read, and loses nothing of it', async () => {
  const { world, ask, stored } = await started();
  const newest = await world.host('h2', { definitions: [newer] });
  const old = await world.host('h1', { definitions: [older] });
  await world.clock.advance(8_000);
  await ask('object.create', counter);
  for (let index = 0; index < 3; index += 1) await ask('add');
  expect(versionOf(await stored())).toBe(1);
  // Whichever of them held it: after a change of hands the other goes on where it was.
  const holder = newest.kernel.owns(id) ? newest : old;
  const other = holder === newest ? old : newest;
  await world.clock.until(holder.stop());
  await world.clock.advance(2_000);
  expect(other.kernel.owns(id)).toBe(true);
  await ask('add');
  const { actor } = await stored();
  expect(actor.context.count ?? actor.context.total).toBe(4);
});

test('what a newer host has stored an older one leaves to it', async () => {
  const { world, ask, stored } = await started();
  const newest = await world.host('h2', { definitions: [newer] });
  await world.clock.advance(8_000);
  await ask('object.create', counter);
  await ask('add');
  expect(versionOf(await stored())).toBe(2);
  const old = await world.host('h1', { definitions: [older] });
  await world.clock.advance(10_000);
  expect(old.kernel.shardCount).toBe(0);
  expect(newest.kernel.shardCount).toBe(64);
  expect(await ask('add')).toMatchObject({ accepted: true });
  expect((await stored()).actor).toMatchObject({ version: 2, context: { total: 2 } });
});

test('an older host that is alone with a newer record refuses it and does not touch it', async () => {
  const { world, ask, stored } = await started();
  const newest = await world.host('h2', { definitions: [newer] });
  await world.clock.advance(8_000);
  await ask('object.create', counter);
  const before = await stored();
  await world.clock.until(newest.stop());
  await world.host('h1', { definitions: [older] });
  await world.clock.advance(2_000);
  expect(await ask('add')).toMatchObject({
    kind: 'Status',
    reason: 'ServiceUnavailable',
    message:
      '"counters.default.c" is stored in version 2 of its kind and this host reads up to 1: a newer host is required',
  });
  expect(await stored()).toEqual(before);
});

test('a client is told why nobody does what it asks, not only that its time is over', async () => {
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
    expect(error.message).toMatch(/is stored in version 9 of its kind and this host reads up to 1/);
  }
});

test('an upgrade and back means the same', () => {
  const actor = { value: 'resting', context: { count: 3, fired: 0 }, deadlines: {}, settled: true };
  const record = {
    object: counter,
    actor: { ...actor, createdBy: '', applied: 'm' },
  } as unknown as ActorRecord;
  const up = upgraded(record, newer, 'k');
  expect(up.actor).toMatchObject({ value: 'idle', context: { total: 3, fired: 0 } });
  expect(downgraded(up, newer, 1)).toEqual(record);
  expect(downgraded(up, newer, 2).actor).toMatchObject({ version: 2, context: { total: 3 } });
  expect(upgraded(downgraded(up, newer, 2), newer, 'k').actor.context).toEqual(up.actor.context);
});
