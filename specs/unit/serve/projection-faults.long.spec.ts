// Projections and exports beside crashes, outages, busy actors, deploys and a store that goes back.
import { assign, createMachine } from 'xstate';
import { objectBucket, readMark } from '../../../actors/runtime/index.ts';
import { clientOf } from '../../../client/index.ts';
import { defineKind } from '../../../library/actors/index.ts';
import { Replica } from '../../../library/actors/replica.ts';
import { CHANGED_LIMITS } from '../../../library/projection/changed-actors.ts';
import { Projections } from '../../../library/projection/projections.ts';
import { readChange } from '../../../library/projection/read-change.ts';
import { EXPORT_LIMITS, storedActors } from '../../../library/projection/stored-actors.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { ManualClock, seededRandom } from '../../../messaging/memory/index.ts';
import { meteredNetwork } from '../../support/growth/meter.ts';
import { injectLimits } from '../../support/limits.ts';

const add = { actions: assign({ count: ({ context }: any) => context.count + 1 }) };
const counterOf = (options = {}): any =>
  defineKind({
    kind: 'Counter',
    machine: createMachine({ context: { count: 0 }, on: { add } } as any),
    ...options,
  });
const Counter = counterOf();
const range = (length: number) => [...Array(length).keys()];

async function fixture(maxAgeMs = 30_000) {
  const clock = new ManualClock();
  const { network, world } = meteredNetwork(clock);
  const client = clientOf({ ...world('client'), cluster: 'dev' });
  let started = 0;
  const startReplica = (kind = Counter) => {
    const name = `r${++started}`;
    const settings = {
      limits: { shards: 4, tombstoneGraceMs: 5_000 },
      historyRetention: { maxAgeMs },
    };
    const options = { world: world(name), cluster: 'dev', name, definitions: [kind], credential: undefined };
    return clock.until(Replica.start({ ...options, ...settings }));
  };
  const replica = await startReplica();
  const bucket = await clock.until(objectBucket({ world: world('reader'), cluster: 'dev' }));
  const table = new Map<string, { count: number; sequence: number; revision: number; status: object }>();
  const database = {
    isDown: false,
    delayMs: 0,
    delivered: 0,
    sequence: 0,
    rebuilds: 0,
    faults: [] as string[],
    refused: new Set<string>(),
  };

  /** A process that only projects. After `crash`, its function has no effect. */
  async function startProjector(kind = Counter) {
    const name = `p${++started}`;
    const warnings: string[] = [];
    const trace: any = { log: (level: string, text: string) => level === 'warn' && warnings.push(text) };
    trace.with = () => trace;
    const options = { world: { ...world(name), trace }, cluster: 'dev', credential: undefined };
    let isAlive = true;
    const connect = async () => {
      await clock.sleep(database.delayMs);
      if (database.isDown || !isAlive) throw new Error('the database is down');
    };
    const prune = async (below: number) => {
      await connect();
      database.rebuilds += 1;
      for (const [id, { sequence }] of table) if (sequence < below) table.delete(id);
    };
    const projections = new Projections({ ...options, inTime: (work) => work });
    const settings = { name: 'sql', batchSize: 7, prune };
    const projection = await projections.start(kind, settings, async (changes: any[]) => {
      await connect();
      const bad = changes.find(({ id }) => database.refused.has(id));
      if (bad) throw new Error(bad.deleted ? 'cannot delete' : `cannot store the count ${bad.context.count}`);
      if (new Set(changes.map(({ id }) => id)).size < changes.length) database.faults.push('an actor twice');
      for (const { id, deleted, context, object, sequence, revision } of changes) {
        if (sequence <= database.sequence) database.faults.push(`${id} has a lower sequence`);
        if (revision < (table.get(id)?.revision ?? 0)) database.faults.push(`${id} has an older state`);
        database.sequence = sequence;
        database.delivered += 1;
        if (deleted) table.delete(id);
        else table.set(id, { count: context.count, sequence, revision, status: object.status });
      }
    });
    const crash = () => {
      isAlive = false;
      network.crash(name);
      void projection.close();
    };
    return { projection, crash, warnings };
  }

  const actor = (id: string): any => client.actor(Counter, id);
  const send = (...ids: string[]) =>
    clock.until(Promise.all(ids.map((id) => actor(id).send({ type: 'add' }))));
  const counts = () => Object.fromEntries([...table].map(([id, { count }]) => [id, count]));
  async function expectEqual({ projection }: any) {
    await clock.until(projection.caughtUp({ withinMs: 120_000 }));
    const projected = counts();
    const { items } = await clock.until(client.resource(Counter).list());
    const stored = items.map(({ metadata, status }: any) => [metadata.name, status.context.count]);
    expect(projected).toEqual(Object.fromEntries(stored));
    expect(database.faults).toEqual([]);
  }
  const helpers = { startReplica, startProjector, actor, send, counts, expectEqual };
  return { clock, network, client, bucket, replica, database, table, ...helpers };
}

const SEEDS = process.env.SEED ? [Number(process.env.SEED)] : range(6).map((at) => at + 1);

test.each(SEEDS)('the table equals the actors after the faults of seed %i', async (seed) => {
  injectLimits(CHANGED_LIMITS, { actors: 10 });
  const { clock, network, database, startProjector, actor, send, expectEqual } = await fixture();
  const random = seededRandom(seed);
  const projectors = [await startProjector(), await startProjector()];
  const anyId = () => `c${random.below(25)}`;
  const steps = [
    () => send(...range(12).map(anyId)),
    () => send(...range(12).map(anyId)),
    () => clock.until(actor(anyId()).delete()).catch(({ code }) => expect(code).toBe('NOT_FOUND')),
    () => clock.advance(random.below(4_000)),
    () => Object.assign(database, { isDown: random.below(2) === 0, delayMs: random.below(800) }),
    async () => {
      const [ended] = projectors.splice(random.below(2), 1, await startProjector());
      if (random.below(2) === 0) ended!.crash();
      else await clock.until(ended!.projection.close());
    },
    () => (random.below(3) === 0 ? clock.until(projectors[0]!.projection.rebuild()) : network.restart()),
  ];
  for (const _ of range(3)) {
    for (const _ of range(15)) await steps[random.below(steps.length)]!();
    database.isDown = false;
    await expectEqual(projectors[random.below(2)]);
  }
});

test.each(SEEDS)('only refused actors differ from the table, and are listed, with seed %i', async (seed) => {
  const { clock, network, client, database, startProjector, actor, send, counts, expectEqual } =
    await fixture();
  const random = seededRandom(seed);
  const projectors = [await startProjector(), await startProjector()];
  const anyId = () => `c${random.below(10)}`;
  const operate = (verb: string) => () =>
    clock.until(actor(anyId())[verb]()).catch(({ code }) => expect(code).toBe('NOT_FOUND'));
  const all = client.actors(Counter, { all: true });
  const steps = [
    ...['delete', 'erase', 'cancel', 'retry'].map(operate),
    () => send(...range(8).map(anyId)),
    () => clock.until(all.cancel()),
    () => Object.assign(database, { isDown: random.below(2) === 0, delayMs: random.below(300) }),
    async () => projectors.splice(random.below(2), 1, await startProjector())[0]!.crash(),
    () => (random.below(2) === 0 ? clock.until(projectors[0]!.projection.rebuild()) : network.restart()),
  ];
  await send(...range(10).map(anyId));
  database.refused = new Set(range(4).map(anyId));
  await send(...database.refused);
  for (const _ of range(30)) {
    await steps[random.below(steps.length)]!();
    await clock.advance(random.below(3_000));
  }
  database.isDown = false;
  await send('last');
  await clock.advance(90_000);
  const listed = (await clock.until(client.failures())).flatMap(({ samples }) => samples.map(({ id }) => id));
  expect(listed).toEqual(expect.arrayContaining([...database.refused]));
  for (const { metadata, status } of (await clock.until(client.resource(Counter).list())).items as any[])
    if (!listed.includes(metadata.name)) expect(counts()[metadata.name]).toBe(status.context.count);
  database.refused.clear();
  await clock.until(all.retry());
  await expectEqual(projectors[0]);
  expect(await clock.until(client.failures())).toEqual([]);
});

test('an erasure removes the error that has quoted a refused actor', async () => {
  const { clock, bucket, database, startProjector, actor, send } = await fixture();
  database.refused.add('a');
  await send('a', 'b');
  const { projection } = await startProjector();
  await clock.advance(10_000);
  await clock.until(projection.close());
  const key = keyOf({ plural: 'projections', namespace: '', name: Counter.kind.plural });
  const stored = async () =>
    Buffer.concat((await clock.until(bucket.history(key))).map(({ value }) => value)).toString();
  expect(await stored()).toContain('the count 1');
  await clock.until(actor('a').erase());
  expect(await stored()).not.toContain('the count 1');
});

test('after a crash, another replica continues at the stored position', async () => {
  const { clock, bucket, database, startProjector, send, expectEqual } = await fixture(3_600_000);
  await send(...range(40).map((at) => `c${at}`));
  const first = await startProjector();
  await expectEqual(first);
  const second = await startProjector();
  await clock.advance(40_000);
  const idle = await clock.until(bucket.lastRevision());
  await clock.advance(120_000);
  expect(await clock.until(bucket.lastRevision())).toBe(idle);
  expect(database).toMatchObject({ delivered: 40, rebuilds: 1 });
  first.crash();
  await send('c1');
  expect(await clock.until(second.projection.status())).toMatchObject({ isRunning: false });
  await expectEqual(second);
  expect(database).toMatchObject({ delivered: 41, rebuilds: 1 });
});

test('an idle projection needs no rebuild after the store has removed tombstones', async () => {
  const { clock, bucket, database, startProjector, actor, send, expectEqual } = await fixture();
  const first = await startProjector();
  await send('kept', 'gone');
  await clock.until(actor('gone').delete());
  await clock.advance(180_000);
  expect((await clock.until(readMark(bucket))).tombstoneRevision).toBeGreaterThan(0);
  first.crash();
  await expectEqual(await startProjector());
  expect(database.rebuilds).toBe(1);
});

test.each(['no process', 'no database'])(
  'a deletion is not lost in a long outage with %s',
  async (outage) => {
    const { clock, database, startProjector, actor, send, expectEqual } = await fixture();
    let projector = await startProjector();
    await send('kept', 'gone');
    await expectEqual(projector);
    if (outage === 'no process') projector.crash();
    database.isDown = true;
    await clock.until(actor('gone').delete());
    await clock.advance(180_000);
    database.isDown = false;
    if (outage === 'no process') projector = await startProjector();
    await expectEqual(projector);
    expect(database.rebuilds).toBe(2);
  },
);

test('a projection starts again when the store goes back', async () => {
  const { clock, network, startProjector, send, counts, expectEqual } = await fixture();
  const projector = await startProjector();
  await send('a', 'b');
  await expectEqual(projector);
  const goBack = network.buckets.get('troupe_dev')!.mark();
  await send('a', 'lost');
  await expectEqual(projector);
  goBack();
  network.restart();
  await clock.advance(10_000);
  await expectEqual(projector);
  expect(counts()).toEqual({ a: 1, b: 1 });
});

test('sequence numbers rise after the store has gone back over many failed turns', async () => {
  const { clock, network, database, startProjector, send, expectEqual } = await fixture(3_600_000);
  const projectors = [await startProjector(), await startProjector()];
  await send('a');
  await expectEqual(projectors[0]);
  const goBack = network.buckets.get('troupe_dev')!.mark();
  database.isDown = true;
  await send('a');
  await clock.advance(60_000);
  database.isDown = false;
  await expectEqual(projectors[0]);
  goBack();
  network.restart();
  await clock.advance(10_000);
  await expectEqual(projectors[0]);
});

test('a new release delivers the actors again that the former one has shown with its own status', async () => {
  const { clock, replica, database, table, startReplica, startProjector, send } = await fixture();
  const Next = counterOf({ status: ({ context }: any) => ({ cents: context.count * 100 }) });
  const former = await startProjector();
  await send('a');
  await clock.until(replica.stop());
  await startReplica(Next);
  await send('a', 'b');
  await clock.until(former.projection.caughtUp());
  await startProjector(Next);
  await clock.until(former.projection.close());
  await clock.advance(5_000);
  expect([...table.values()].map(({ status }) => status)).toEqual([{ cents: 200 }, { cents: 100 }]);
  expect(database.rebuilds).toBe(2);
});

test('a release that keeps the status needs no rebuild', async () => {
  const { clock, replica, database, startReplica, startProjector, send, expectEqual } = await fixture();
  const machine = createMachine({ context: { count: 0 }, on: { add, addAgain: add } } as any);
  const Next = counterOf({ machine });
  const former = await startProjector();
  await clock.until(replica.stop());
  await startReplica(Next);
  await send('a');
  await expectEqual(former);
  await clock.until(former.projection.close());
  await expectEqual(await startProjector(Next));
  expect(database.rebuilds).toBe(1);
});

test('a server that lacks an actor for a moment does not cause its deletion', async () => {
  const { clock, bucket, send } = await fixture();
  await send('a');
  const key = `${Counter.kind.plural}.default.a`;
  const lagging: any = { get: (one: string, options: any) => options && bucket.get(one, options) };
  const changed = { key, first: 1, last: 1, sizeBytes: 0 };
  const { change } = await clock.until(readChange(lagging, Counter, changed, 1, clock.now()));
  expect(change).toMatchObject({ id: 'a', deleted: false });
});

test('a release with an upgrade delivers every actor in its new form', async () => {
  const { clock, replica, startReplica, startProjector, send, counts, expectEqual } = await fixture();
  const before = await startProjector();
  await send('a', 'b');
  await expectEqual(before);
  const scaled = (factor: number) => (record: any) => ({
    ...record,
    actor: { ...record.actor, context: { count: record.actor.context.count * factor } },
  });
  const InCents = counterOf({ upgrades: [{ name: 'cents', up: scaled(100), down: scaled(0.01) }] });
  await clock.until(Promise.all([before.projection.close(), replica.stop()]));
  await startReplica(InCents);
  await clock.until((await startProjector(InCents)).projection.caughtUp());
  expect(counts()).toEqual({ a: 100, b: 100 });
});

test('a busy actor is delivered behind a slow database, and its commits share a change', async () => {
  const { clock, database, startProjector, send, counts, expectEqual } = await fixture();
  const projector = await startProjector();
  await expectEqual(projector);
  database.delayMs = 400;
  for (const at of range(600)) await send('busy', ...(at % 30 === 0 ? [`c${at}`] : []));
  await clock.advance(400);
  expect(counts().busy).toBeGreaterThan(300);
  await expectEqual(projector);
  expect(database.delivered).toBeLessThan(40);
});

describe('an export', () => {
  const filter = `${Counter.kind.plural}.default.*`;

  test.each([1, 2, 3])('has each actor once, whatever changes meanwhile (seed %i)', async (seed) => {
    injectLimits(EXPORT_LIMITS, { batch: 3 });
    const { clock, bucket, actor, send } = await fixture();
    const random = seededRandom(seed);
    const ids = range(20).map((at) => `c${at}`);
    for (const _ of range(2)) await send(...ids, 'deleted');
    await clock.until(actor('deleted').delete());
    const exported: string[] = [];
    const actors = storedActors(bucket, filter, new AbortController().signal);
    for (let next = await clock.until(actors.next()); !next.done; next = await clock.until(actors.next())) {
      exported.push(next.value.record.object.metadata.name);
      expect(next.value.record.actor.context.count).toBeGreaterThanOrEqual(2);
      const id = ids[random.below(ids.length)]!;
      // The store keeps 64 commits of an actor.
      for (const _ of range(exported.length % 6 === 1 ? 70 : 1)) await send(id);
    }
    expect(exported.sort()).toEqual(ids.sort());
  });

  test('fails when more actors change than it can remember', async () => {
    injectLimits(EXPORT_LIMITS, { batch: 1, changed: 2 });
    const { clock, bucket, send } = await fixture();
    await send('a', 'b', 'c');
    const actors = storedActors(bucket, filter, new AbortController().signal);
    await clock.until(actors.next());
    await send('a', 'b', 'c');
    await expect(clock.until(actors.next())).rejects.toMatchObject({ code: 'TOO_LARGE' });
  });
});
