// The actor of an object under faults: deletions, finalizers, effects and quarantine. The specs use a counter machine
// on a whole host.
import { KERNEL_LIMITS } from '../../../actors/resources/index.ts';
import { Router } from '../../../actors/runtime/index.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf, shardOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { counterKind } from '../../support/counter.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { BASE_KINDS } from '../../support/kind-sets.ts';

const id: ActorId = { plural: 'counters', namespace: 'default', name: 'c' };
const subjects = subjectsOf('spec');
const counter = { apiVersion: 'spec/v1', kind: 'Counter', metadata: { name: 'c' } };

async function started(onWork?: Parameters<typeof counterKind>[0]) {
  const world = new KernelWorld().withKinds(BASE_KINDS);
  await world.host('h1', { definitions: [counterKind(onWork)] });
  const bus = world.network.bus('client');
  const send = async (type: string, headers: Record<string, string> = {}, body?: unknown) => {
    const subject = subjects.mail(shardOf(id, 64), id);
    const request = bus.request(subject, encode({ type, body }), { timeoutMs: 30_000, headers });
    return decode((await world.clock.until(request)).data) as any;
  };
  await send('object.create', {}, counter);
  const stored = async () => {
    const bucket = await world.network.store('reader').bucket('troupe_spec');
    const entry = await world.clock.until(bucket.get(keyOf(id)));
    return entry?.operation === 'put' ? (decode(entry.value) as any) : undefined;
  };
  return { world, send, stored, bus };
}

test('replies to an unhandled event without writing', async () => {
  const { send, stored, world } = await started();
  const bucket = await world.network.store('reader').bucket('troupe_spec');
  const before = await world.clock.until(bucket.lastRevision());
  expect(await send('nonsense')).toEqual({ accepted: false });
  expect(await world.clock.until(bucket.lastRevision())).toBe(before);
  expect((await stored()).object.status).toEqual({ state: 'resting', count: 0, fired: 0 });
});

test('acknowledges a delete whose reply was lost even if the object has been removed since', async () => {
  const { world, send } = await started();
  await send('object.patch', {}, { metadata: { finalizers: ['example.com/kept'] } });
  const rival = await world.network.store('rival').bucket('troupe_spec');
  let isFirst = true;
  world.network.faults = {
    onWrite: (client, bucket) => {
      if (client === 'rival' || bucket !== 'troupe_spec' || !isFirst) return 'ok';
      isFirst = false;
      void world.clock
        .sleep(100)
        .then(() => rival.get(keyOf(id)))
        .then((entry) => rival.delete(keyOf(id), entry!.revision));
      return 'loseReply';
    },
  };
  expect(await send('object.delete')).toMatchObject({ metadata: { deletionTimestamp: expect.any(String) } });
});

test('returns the original reply to a delete that is retried after the object is removed', async () => {
  const { send } = await started();
  const remove = (id: string) => send('object.delete', { [HEADER.id]: id, [HEADER.from]: 'api' });
  await send('object.patch', {}, { metadata: { finalizers: ['example.com/kept'] } });
  const deleted = await remove('first');
  await send('object.patch', {}, { metadata: { finalizers: null } });
  expect(await remove('first')).toEqual(deleted);
  expect((await remove('other')).details).toEqual({
    name: 'c',
    kind: 'counters',
    troupeCode: 'NOT_FOUND',
    final: true,
  });
});

test('completes a routed delete whose first reply is lost', async () => {
  const { world, bus } = await started();
  const router = new Router({ bus, clock: world.clock, subjects, limits: KERNEL_LIMITS, newId: () => 'm' });
  let replies = 0;
  world.network.faults = {
    onMessage: (_from, to) => (to === 'client' && replies++ === 0 ? 'drop' : 'deliver'),
  };
  const remove = () =>
    world.clock.until(router.ask(id, { type: 'object.delete' }, { from: 'api' }).catch((error) => error));
  expect(await remove()).toMatchObject({ value: { kind: 'Status', status: 'Success' } });
  expect(await remove()).toMatchObject({ code: 'NOT_FOUND' });
});

test("publishes the fact of a write once when the store's reply is lost", async () => {
  const { world, send, bus } = await started();
  const facts: string[] = [];
  bus.subscribe(subjects.facts('counters'), ({ subject }) => facts.push(subject.split('.').at(-1)!));
  world.network.faults = { onWrite: (_client, bucket) => (bucket === 'troupe_spec' ? 'loseReply' : 'ok') };
  const patched = await send('object.patch', {}, { metadata: { annotations: { a: 'b' } } });
  await world.clock.advance(10_000);
  expect(patched.metadata.annotations).toEqual({ a: 'b' });
  expect(facts).toEqual(['changed']);
});

test('runs an effect after its commit, with that revision as its fence', async () => {
  const seen: { fence: number; stored: unknown }[] = [];
  const world = new KernelWorld().withKinds(BASE_KINDS);
  const bucketOf = () => world.network.store('reader').bucket('troupe_spec');
  const definition = counterKind(async (scope) => {
    const entry = await (await bucketOf()).get(keyOf(id));
    seen.push({ fence: scope.fence, stored: entry?.revision });
  });
  await world.host('h1', { definitions: [definition] });
  const bus = world.network.bus('client');
  const subject = subjects.mail(shardOf(id, 64), id);
  const sendEvent = (event: object) =>
    world.clock.until(bus.request(subject, encode(event), { timeoutMs: 5_000 }));
  await sendEvent({ type: 'object.create', body: counter });
  await sendEvent({ type: 'work' });
  await world.clock.advance(10);
  expect(seen).toHaveLength(1);
  expect(seen[0]!.fence).toBe(seen[0]!.stored);
});

test('rejects messages with 429 when the mailbox is full, and replies to every message', async () => {
  const { bus, world, stored } = await started();
  const subject = subjects.mail(shardOf(id, 64), id);
  const all = Array.from({ length: 12 }, () =>
    bus.request(subject, encode({ type: 'add' }), { timeoutMs: 5_000 }),
  );
  const answers = await world.clock.until(Promise.all(all));
  const codes = answers.map(({ data }) => (decode(data) as any).code ?? 200);
  const accepted = codes.filter((code) => code === 200).length;
  expect(new Set(codes)).toEqual(new Set([200, 429]));
  expect((await stored()).object.status.count).toBe(accepted);
  expect(accepted).toBeGreaterThanOrEqual(4);
});

test('retries and then quarantines a throwing actor, keeps its state and leaves other actors running', async () => {
  const { world, send, stored, bus } = await started();
  await send('add');
  const dead: string[] = [];
  bus.subscribe(subjects.deadAll, ({ subject }) => dead.push(subject));
  const answer = await send('throw');
  expect(answer).toMatchObject({
    kind: 'Status',
    message: 'throw: planted',
    details: { troupeCode: 'QUARANTINED' },
  });
  const { object, actor } = await stored();
  expect(actor.context.count).toBe(1);
  expect(actor.quarantine).toMatchObject({ event: 'throw', message: 'planted' });
  expect(object.status.conditions).toMatchObject([
    { type: 'Quarantined', status: 'True', reason: 'StepFailed' },
  ]);
  expect(dead).toEqual(['troupe.spec.dead.counters.default.c']);
  expect(world.lines.filter(({ message }) => message === 'step failed')).toHaveLength(4);
  expect(await send('add')).toMatchObject({ details: { troupeCode: 'QUARANTINED' } });
  const other = { ...id, name: 'd' };
  const create = encode({ type: 'object.create', body: { ...counter, metadata: { name: 'd' } } });
  const created = bus.request(subjects.mail(shardOf(other, 64), other), create, { timeoutMs: 5_000 });
  expect(decode((await world.clock.until(created)).data)).toMatchObject({ metadata: { name: 'd' } });
});

test('releases a quarantined actor when its object changes, and allows deleting it', async () => {
  const { send, stored } = await started();
  await send('throw');
  const labelled = { ...counter, metadata: { name: 'c', labels: { a: 'b' } } };
  await send('object.apply', {}, labelled);
  expect((await stored()).actor.quarantine).toBeUndefined();
  expect(await send('add')).toEqual({ accepted: true });
  await send('throw');
  await send('object.delete');
  expect(await stored()).toBeUndefined();
});

test('resumes the effects and deadlines of an actor that leaves quarantine', async () => {
  let works = 0;
  const { world, send, stored } = await started(async () => {
    works += 1;
    if (works === 1) await new Promise(() => {});
  });
  await send('arm');
  await send('throw');
  expect((await stored()).actor).toMatchObject({ value: 'armed', deadlines: {} });
  await send('object.apply', {}, { ...counter, metadata: { name: 'c', labels: { a: 'b' } } });
  await world.clock.advance(15_000);
  expect((await stored()).object.status).toMatchObject({ state: 'resting', fired: 1 });
  await send('work');
  await send('throw');
  expect((await stored()).actor.value).toBe('working');
  await send('object.apply', {}, { ...counter, metadata: { name: 'c', labels: { a: 'c' } } });
  await world.clock.advance(100);
  expect(works).toBe(2);
  expect((await stored()).object.status).toMatchObject({ state: 'resting' });
});

test('loads the record for the next message after a rejected create presumed it absent', async () => {
  const { world, bus, stored } = await started();
  const other = { ...id, name: 'd' };
  const { object, actor } = await stored();
  const bucket = await world.network.store('rival').bucket('troupe_spec');
  // The host's watch delivers another owner's write late.
  world.network.faults = { onWatch: (client) => (client === 'h1' ? { delayMs: 60_000 } : 'ok') };
  const record = { object: { ...object, metadata: { ...object.metadata, name: 'd' } }, actor };
  await world.clock.until(bucket.update(keyOf(other), encode(record), 0));
  const sendEvent = async (event: object) => {
    const request = bus.request(subjects.mail(shardOf(other, 64), other), encode(event), {
      timeoutMs: 5_000,
    });
    return decode((await world.clock.until(request)).data) as any;
  };
  const invalid = { ...counter, metadata: { name: 'd', labels: { 'a b': '' } } };
  expect(await sendEvent({ type: 'object.create', body: invalid })).toMatchObject({ reason: 'Invalid' });
  expect(await sendEvent({ type: 'add' })).toEqual({ accepted: true });
});

test('ignores the effect result of a deleted object with the same name', async () => {
  const finishers: (() => void)[] = [];
  const { world, send, stored } = await started(() => new Promise((resolve) => finishers.push(resolve)));
  await send('work');
  await send('object.delete');
  await send('object.create', {}, counter);
  await send('work');
  expect(finishers).toHaveLength(2);
  finishers[0]!();
  await world.clock.advance(100);
  expect((await stored()).object.status.state).toBe('working');
  finishers[1]!();
  await world.clock.advance(100);
  expect((await stored()).object.status.state).toBe('resting');
});

test('deletes a quarantined object only after its finalizer is removed', async () => {
  const { send, stored } = await started();
  await send('object.patch', {}, { metadata: { finalizers: ['spec.dev/hold'] } });
  await send('throw');
  await send('object.delete');
  expect((await stored()).object.metadata.deletionTimestamp).toBe('2026-01-01T00:00:00Z');
  await send('object.delete');
  expect((await stored()).actor.quarantine).toBeDefined();
  await send('object.patch', {}, { metadata: { finalizers: null } });
  expect(await stored()).toBeUndefined();
});

test('keeps a deleted object until its finalizer is removed', async () => {
  const { send, stored } = await started();
  await send('object.patch', {}, { metadata: { finalizers: ['spec.dev/hold'] } });
  const deleted = await send('object.delete');
  expect(deleted.metadata.deletionTimestamp).toBe('2026-01-01T00:00:00Z');
  expect((await stored()).object.metadata.finalizers).toEqual(['spec.dev/hold']);
  await send('object.patch', {}, { metadata: { finalizers: null } });
  expect(await stored()).toBeUndefined();
});
