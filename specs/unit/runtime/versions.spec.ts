// A rolling upgrade, with hosts of two record versions side by side. The newer host writes the old version until all
// hosts can read the new one. The older host never touches a record of the new version.
import type { ActorRecord } from '../../../actors/runtime/store/record/record.ts';
import {
  downgradeRecord,
  type RecordCodec,
  upgradeRecord,
  versionOf,
} from '../../../actors/runtime/store/record/versions.ts';
import { encode } from '../../../messaging/envelope.ts';
import { change, type HostOptions, idOf, RuntimeWorld, reply } from '../../support/runtime-world.ts';

function withContext(record: ActorRecord, value: string, context: Record<string, unknown>): ActorRecord {
  return { object: record.object, actor: { ...record.actor, value, context } };
}

/** Version 2 renames the counter field and records the last step, which version 1 cannot represent. */
const codec: RecordCodec = {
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

const older: HostOptions = {};
const newer: HostOptions = {
  behavior: (counter) => ({
    ...counter,
    codec,
    attach: (actor) => ({
      decide(message) {
        const total = Number(actor.current?.record.actor.context.total ?? 0) + 1;
        return change(actor, message, { value: 'idle', context: { total, last: 'add' } }, reply(total));
      },
    }),
  }),
};

function started() {
  const world = new RuntimeWorld();
  return { world, send: world.send, stored: async () => (await world.stored())! };
}

test('upgrades an old record, and writes the new version once all hosts can read it', async () => {
  const { world, send, stored } = started();
  const first = await world.host('h1', older);
  await send('add');
  expect((await stored()).actor).toMatchObject({ value: 'resting', context: { count: 1 } });
  const second = await world.host('h2', newer);
  await world.clock.advance(8_000);
  await world.clock.until(first.stop());
  await world.clock.advance(1_000);
  expect(second.shardCount).toBe(64);
  await send('add');
  expect((await stored()).actor).toMatchObject({
    version: 2,
    value: 'idle',
    context: { total: 2, last: 'add' },
  });
});

test('writes the old version without losing data while an older host is running', async () => {
  const { world, send, stored } = started();
  const newest = await world.host('h2', newer);
  const old = await world.host('h1', older);
  await world.clock.advance(8_000);
  for (let index = 0; index < 3; index += 1) await send('add');
  expect(versionOf(await stored())).toBe(1);
  // Whichever host owned the actor, the other continues from its state after the handover.
  const holder = newest.owns(idOf('c')) ? newest : old;
  const other = holder === newest ? old : newest;
  await world.clock.until(holder.stop());
  await world.clock.advance(2_000);
  expect(other.owns(idOf('c'))).toBe(true);
  await send('add');
  const { actor } = await stored();
  expect(actor.context.count ?? actor.context.total).toBe(4);
});

test('an older host acquires no shards once a newer host has stored a newer version', async () => {
  const { world, send, stored } = started();
  const newest = await world.host('h2', newer);
  await world.clock.advance(8_000);
  await send('add');
  expect(versionOf(await stored())).toBe(2);
  const old = await world.host('h1', older);
  await world.clock.advance(10_000);
  expect(old.shardCount).toBe(0);
  expect(newest.shardCount).toBe(64);
  expect(await send('add')).toEqual(reply(2));
  expect((await stored()).actor).toMatchObject({ version: 2, context: { total: 2 } });
});

test('an older host refuses to start on newer records unless a host that reads them is running', async () => {
  const { world, send, stored } = started();
  const newest = await world.host('h2', newer);
  await world.clock.advance(8_000);
  await send('add');
  const before = await stored();
  await world.clock.until(newest.stop());
  await expect(world.host('h1', older)).rejects.toMatchObject({
    code: 'SETUP',
    message:
      'a newer release of Troupe has written this store: counters are stored in version 2, and this release reads up ' +
      'to 1. Run the newer release again. To downgrade, restore a backup from before the upgrade',
  });
  expect(await stored()).toEqual(before);
});

test('an older host that is left alone rejects requests for a newer record and leaves it unchanged', async () => {
  const { world, send, stored } = started();
  const newest = await world.host('h2', newer);
  await world.clock.advance(8_000);
  await send('add');
  const before = await stored();
  await world.host('h1', older);
  await world.clock.until(newest.stop());
  await world.clock.advance(2_000);
  expect(await send('add')).toMatchObject({
    kind: 'Status',
    reason: 'ServiceUnavailable',
    message:
      '"counters.default.c" is stored in version 2 of its kind and this host reads up to 1: a newer host is required',
  });
  expect(await stored()).toEqual(before);
});

test('a sender gets the version error instead of a timeout when no host can read a record', async () => {
  const { world, send } = started();
  await world.host('h1', newer);
  await world.host('h2', newer);
  await world.clock.advance(3_000);
  const bucket = await world.bucket('newest');
  const names = ['a', 'b', 'c', 'd'];
  for (const name of names) await send('add', {}, name);
  for (const name of names) {
    const { object, actor } = (await world.stored(name))!;
    await world.clock.until(
      bucket.put(`counters.default.${name}`, encode({ object, actor: { ...actor, version: 9 } })),
    );
  }
  const router = world.router();
  const refused = names.map((name) =>
    router.ask(idOf(name), { type: 'add' }, { from: 'api' }).catch((error) => error),
  );
  for (const error of await world.clock.until(Promise.all(refused))) {
    expect(error).toMatchObject({ code: 'UNAVAILABLE' });
    expect(error.message).toMatch(/is stored in version 9 of its kind and this host reads up to 2/);
  }
});

test('a record survives an upgrade and a downgrade unchanged', () => {
  const actor = { value: 'resting', context: { count: 3, fired: 0 }, deadlines: {}, settled: true };
  const record = {
    object: { metadata: { name: 'c' } },
    actor: { ...actor, createdBy: '', applied: 'm' },
  } as unknown as ActorRecord;
  const up = upgradeRecord(record, codec, 'k');
  expect(up.actor).toMatchObject({ value: 'idle', context: { total: 3, fired: 0 } });
  expect(downgradeRecord(up, codec, 1)).toEqual(record);
  expect(downgradeRecord(up, codec, 2).actor).toMatchObject({ version: 2, context: { total: 3 } });
  expect(upgradeRecord(downgradeRecord(up, codec, 2), codec, 'k').actor.context).toEqual(up.actor.context);
});
