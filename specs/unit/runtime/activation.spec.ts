// Activations under faults: lost replies, stale owners, full mailboxes and machines that throw. The specs use a counter
// actor and a manual clock.
import { KERNEL_LIMITS } from '../../../actors/resources/index.ts';
import { Router } from '../../../actors/runtime/index.ts';
import { asTroupeError, decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf, shardOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { counterKind } from '../../support/counter.ts';
import { KernelWorld } from '../../support/kernel-world.ts';

const id: ActorId = { plural: 'counters', namespace: 'default', name: 'c' };
const subjects = subjectsOf('spec');
const counter = { apiVersion: 'spec/v1', kind: 'Counter', metadata: { name: 'c' } };

async function started(onWork?: Parameters<typeof counterKind>[0]) {
  const world = new KernelWorld();
  const definitions = [counterKind(onWork)];
  const host = await world.host('h1', { definitions });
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
  return { world, host, send, stored, definitions, bus };
}

test('replies to an unhandled event without writing', async () => {
  const { send, stored, world } = await started();
  const bucket = await world.network.store('reader').bucket('troupe_spec');
  const before = await world.clock.until(bucket.lastRevision());
  expect(await send('nonsense')).toEqual({ accepted: false });
  expect(await world.clock.until(bucket.lastRevision())).toBe(before);
  expect((await stored()).object.status).toEqual({ state: 'resting', count: 0, fired: 0 });
});

test('repeats a stale read from a former leader when the view has a newer revision', async () => {
  const { world, host, send, definitions } = await started();
  await send('add');
  await world.clock.until(host.stop());
  await world.host('h2', { definitions });
  const bucket = await world.network.store('reader').bucket('troupe_spec');
  const { revision } = (await world.clock.until(bucket.get(keyOf(id))))!;
  let isStale = true;
  const onRead = (_client: string, _bucket: string, key: string) => {
    const fate = key === keyOf(id) && isStale ? 'before' : 'ok';
    if (fate === 'before') isStale = false;
    return fate;
  };
  world.network.faults = { onRead };
  const metadata = { ...counter.metadata, resourceVersion: String(revision), labels: { a: 'b' } };
  const replace = () => send('object.replace', {}, { ...counter, metadata });
  expect(await replace()).toMatchObject({ metadata: { labels: { a: 'b' } } });
  expect(isStale).toBe(false);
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

test('returns Timeout, not Conflict, when the leader rejects every retry of an unacknowledged write', async () => {
  const { world, send } = await started();
  const bucket = await world.network.store('host').bucket('troupe_spec');
  const { update } = Object.getPrototypeOf(bucket);
  let writes = 0;
  Object.getPrototypeOf(bucket).update = async function (key: string, ...more: unknown[]) {
    if (key !== keyOf(id)) return update.call(this, key, ...more);
    writes += 1;
    throw new TroupeError(writes === 1 ? 'UNSURE' : 'STALE_REVISION', 'expected revision 7');
  };
  try {
    expect(await send('object.patch', {}, { metadata: { labels: { a: 'b' } } })).toMatchObject({
      reason: 'Timeout',
      message: expect.stringContaining('cannot be stored right now: expected revision 7'),
    });
  } finally {
    Object.getPrototypeOf(bucket).update = update;
  }
  expect(writes).toBe(5);
});

test('applies a duplicate message with the same ID once', async () => {
  const { send, stored } = await started();
  expect(await send('add', { [HEADER.id]: 'm1' })).toEqual({ accepted: true });
  expect(await send('add', { [HEADER.id]: 'm1' })).toEqual({ accepted: true });
  expect((await stored()).object.status.count).toBe(1);
});

test("applies and acknowledges a write once when the store's reply is lost", async () => {
  const { world, send, stored } = await started();
  let lose = 1;
  world.network.faults = {
    onWrite: (_client, bucket) => {
      if (bucket !== 'troupe_spec' || lose === 0) return 'ok';
      lose -= 1;
      return 'loseReply';
    },
  };
  expect(await send('add')).toEqual({ accepted: true });
  expect((await stored()).object.status.count).toBe(1);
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

test('retries a write that was lost on its way to the store', async () => {
  const { world, send, stored } = await started();
  let lose = 1;
  world.network.faults = {
    onWrite: (_client, bucket) => {
      if (bucket !== 'troupe_spec' || lose === 0) return 'ok';
      lose -= 1;
      return 'loseRequest';
    },
  };
  expect(await send('add')).toEqual({ accepted: true });
  expect((await stored()).object.status.count).toBe(1);
});

test('reloads the record after a concurrent write and loses no update', async () => {
  const { world, send, stored } = await started();
  await send('add');
  const bucket = await world.network.store('rival').bucket('troupe_spec');
  const entry = (await world.clock.until(bucket.get(keyOf(id))))!;
  const record = decode(entry.value) as any;
  record.actor.context.count = 10;
  // Written at the same instant as the next message, so that the host's view does not show it yet.
  const rival = bucket.update(keyOf(id), encode(record), entry.revision);
  const answer = await send('add');
  await world.clock.until(rival);
  expect(answer).toEqual({ accepted: true });
  expect((await stored()).object.status.count).toBe(11);
});

test('runs an effect after its commit, with that revision as its fence', async () => {
  const seen: { fence: number; stored: unknown }[] = [];
  const world = new KernelWorld();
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

test('rejects a message with a lower fence than its sender has used before', async () => {
  const { send, stored } = await started();
  await send('add', { [HEADER.from]: 'pods.default.a', [HEADER.fence]: '7' });
  const refused = await send('add', { [HEADER.from]: 'pods.default.a', [HEADER.fence]: '6' });
  expect(refused).toMatchObject({ kind: 'Status', details: { troupeCode: 'STALE_FENCE' } });
  expect((await stored()).object.status.count).toBe(1);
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

test('fires a deadline once even if all hosts are down when it is due', async () => {
  const { world, host, send, stored, definitions } = await started();
  await send('arm');
  host.crash();
  world.network.crash('h1');
  await world.clock.advance(60_000);
  expect((await stored()).object.status.fired).toBe(0);
  const again = await world.host('h1', { definitions });
  await world.clock.advance(5_000);
  expect((await stored()).object.status).toMatchObject({ state: 'resting', fired: 1 });
  await again.stop();
  await world.host('h1', { definitions });
  await world.clock.advance(60_000);
  expect((await stored()).object.status.fired).toBe(1);
});

test('deactivates an idle actor and reloads it with the same state', async () => {
  const { world, host, send, stored } = await started();
  await send('add');
  const before = host.kernel.activationCount;
  await world.clock.advance(120_000);
  expect(host.kernel.activationCount).toBeLessThan(before);
  await send('add');
  expect((await stored()).object.status.count).toBe(2);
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

test('maps an error without a code to INTERNAL', () => {
  expect(asTroupeError(new Error('x')).code).toBe('INTERNAL');
});

test.each(['effect.failed', 'kernel.deadline', 'record.loaded'])(
  'rejects the internal event "%s" from the bus',
  async (type) => {
    const { send } = await started();
    expect(await send(type)).toMatchObject({ kind: 'Status', details: { troupeCode: 'BAD_REQUEST' } });
  },
);
