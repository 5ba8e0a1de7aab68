// Shard handover, when a host stops gracefully or a new host joins. Queued messages and effects in flight finish first,
// nothing is lost, and the next owner repeats nothing.

import type { EffectScope } from '../../../actors/machines/index.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { shardOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { counterKind } from '../../support/counter.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';

const subjects = subjectsOf('spec');
const idOf = (name: string) => ({ plural: 'counters', namespace: 'default', name });

function mailboxSender(world: KernelWorld, shards = 64) {
  const bus = world.network.bus('asker');
  return (name: string, type: string, id: string, body?: unknown) =>
    bus.request(subjects.mail(shardOf(idOf(name), shards), idOf(name)), encode({ type, body }), {
      timeoutMs: 30_000,
      headers: { [HEADER.id]: id },
    });
}

const counter = (name: string) => ({ apiVersion: 'spec/v1', kind: 'Counter', metadata: { name } });

/** An effect that blocks until the spec calls `end`, and then runs `last`. */
function slowWork(last: (scope: EffectScope) => Promise<void> = async () => {}) {
  const startedNames: string[] = [];
  let end = () => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const kind = () =>
    counterKind(async (scope) => {
      startedNames.push(scope.self.name);
      await ended;
      await last(scope);
    });
  return { begun: startedNames, end, kind };
}

test('finishes in-flight effects during a graceful stop, and the next owner does not repeat them', async () => {
  const world = new KernelWorld();
  const work = slowWork();
  const first = await world.host('h1', { definitions: [work.kind()] });
  const ask = mailboxSender(world);
  await world.clock.until(ask('a', 'object.create', 'm0', counter('a')));
  await world.clock.until(ask('a', 'work', 'm1'));
  const second = await world.host('h2', { definitions: [work.kind()] });
  await world.clock.advance(2_000);
  const stopped = first.stop();
  await world.clock.advance(500);
  expect(work.begun).toEqual(['a']);
  work.end();
  await world.clock.until(stopped);
  await world.clock.advance(200);
  expect(second.kernel.shardCount).toBe(64);
  const answer = await world.clock.until(ask('a', 'add', 'm2'));
  expect(decode(answer.data)).toEqual({ accepted: true });
  const read = await world.clock.until(world.network.store('reader').bucket('troupe_spec'));
  const record = decode((await world.clock.until(read.get('counters.default.a')))!.value) as any;
  expect(record.object.status).toEqual({ state: 'resting', count: 1, fired: 0 });
  expect(work.begun).toEqual(['a']);
});

test.each([
  ['one shard', 1],
  ['two shards that are handed over', 64],
])('finishes requests between actors of %s during a graceful stop', async (_, shards) => {
  const world = new KernelWorld();
  const work = slowWork(async ({ self, ask }) => {
    await ask(idOf(self.name === 'a' ? 'b' : 'a'), { type: 'add' });
  });
  const options = { definitions: [work.kind()], limits: { shards } };
  const first = await world.host('h1', options);
  const ask = mailboxSender(world, shards);
  for (const name of ['a', 'b']) {
    await world.clock.until(ask(name, 'object.create', `made-${name}`, counter(name)));
    await world.clock.until(ask(name, 'work', `work-${name}`));
  }
  const second = await world.host('h2', options);
  await world.clock.advance(500);
  const stopped = first.stop();
  await world.clock.advance(100);
  work.end();
  await world.clock.advance(10_000);
  await stopped;
  expect(second.kernel.shardCount).toBe(shards);
  expect(work.begun).toEqual(['a', 'b']);
  const read = await world.network.store('reader').bucket('troupe_spec');
  for (const name of ['a', 'b']) {
    const entry = await world.clock.until(read.get(`counters.default.${name}`));
    expect((decode(entry!.value) as any).object.status).toEqual({ state: 'resting', count: 1, fired: 0 });
  }
});

test('the next owner resumes an effect that does not finish before the handover timeout', async () => {
  const world = new KernelWorld();
  const work = slowWork();
  const first = await world.host('h1', { definitions: [work.kind()] });
  const ask = mailboxSender(world);
  await world.clock.until(ask('a', 'object.create', 'm0', counter('a')));
  await world.clock.until(ask('a', 'work', 'm1'));
  const second = await world.host('h2', { definitions: [work.kind()] });
  await world.clock.advance(2_000);
  const stopped = first.stop();
  await world.clock.advance(10_000);
  await stopped;
  expect(second.kernel.shardCount).toBe(64);
  expect(work.begun).toEqual(['a', 'a']);
  work.end();
});

test.each(['object.create', 'object.apply'])(
  'a retried %s gets its first reply and does not recreate the deleted object, on any host',
  async (verb) => {
    const world = new KernelWorld();
    const ask = mailboxSender(world);
    const sendEvent = async (type: string, id: string) =>
      decode((await world.clock.until(ask('a', type, id, counter('a')))).data);
    const first = await world.host('h1', { definitions: [counterKind()] });
    const created = await sendEvent(verb, 'm1');
    await sendEvent('object.delete', 'm2');
    const second = await sendEvent('object.create', 'm3');
    await sendEvent('object.delete', 'm4');
    await world.clock.until(first.stop());
    await world.host('h2', { definitions: [counterKind()] });
    expect(await sendEvent(verb, 'm1')).toEqual(created);
    expect(await sendEvent(verb, 'm3')).toEqual(second);
    expect(await sendEvent('object.create', 'm5')).toMatchObject({ kind: 'Counter' });
    expect(created).toMatchObject({ kind: 'Counter' });
  },
);

test('processes and answers queued messages during a graceful stop', async () => {
  const world = new KernelWorld();
  const first = await world.host('h1', { definitions: [counterKind()] });
  await world.host('h2', { definitions: [counterKind()] });
  await world.clock.advance(3_000);
  const ask = mailboxSender(world);
  const names = Array.from({ length: 20 }, (_, index) => `c${index}`);
  await world.clock.until(
    Promise.all(names.map((name) => ask(name, 'object.create', `n-${name}`, counter(name)))),
  );
  // Slow writes, so that messages queue in every mailbox.
  world.network.faults = {
    onWrite: (_client, bucket) => (bucket === 'troupe_spec' ? { delayMs: 100, replyDelayMs: 100 } : 'ok'),
  };
  const answers = names.flatMap((name) => [1, 2, 3].map((index) => ask(name, 'add', `${name}-${index}`)));
  await world.clock.advance(50);
  const stopped = first.stop();
  const replies = await world.clock.until(Promise.all(answers));
  await world.clock.until(stopped);
  expect(replies.map((message) => decode(message.data))).toEqual(answers.map(() => ({ accepted: true })));
  world.network.faults = {};
  await world.clock.advance(3_000);
  const bucket = await world.network.store('reader').bucket('troupe_spec');
  for (const name of names) {
    const entry = await world.clock.until(bucket.get(`counters.default.${name}`));
    expect([name, (decode(entry!.value) as any).object.status.count]).toEqual([name, 3]);
  }
});

test('offers and runs each pod once during a rolling restart of hosts [long]', async () => {
  const world = new KernelWorld();
  let host = await world.host('h0');
  const agent = await world.agent('n1');
  const client = world.client();
  const created: Promise<unknown>[] = [];
  for (let round = 1; round <= 4; round += 1) {
    const next = await world.host(`h${round}`);
    for (let index = 0; index < 25; index += 1) created.push(client.create(podNamed(`p${round}-${index}`)));
    const stopped = host.stop();
    await world.clock.advance(1_500);
    await world.clock.until(stopped);
    host = next;
  }
  await world.clock.until(Promise.all(created));
  await world.clock.advance(3_000);
  const { items } = await world.clock.until(client.list('pods'));
  expect(items.length).toBe(100);
  expect(new Set(items.map(({ status }) => (status as { phase: string }).phase))).toEqual(
    new Set(['Running']),
  );
  const runs = new Map<string, number>();
  for (const { verb, body } of agent.requests) {
    if (verb !== 'run') continue;
    const { uid } = (body as any).pod.metadata;
    runs.set(uid, (runs.get(uid) ?? 0) + 1);
  }
  expect([...runs.values()]).toEqual(Array(100).fill(1));
});

test('a host that was paused past its lease does not commit when it resumes', async () => {
  const world = new KernelWorld();
  const first = await world.host('h1', { definitions: [counterKind()] });
  const ask = mailboxSender(world);
  await world.clock.until(ask('a', 'object.create', 'm0', counter('a')));
  // Simulates a paused process: it receives and sends nothing, and its read returns when it resumes.
  let resume = () => {};
  const resumed = new Promise<void>((resolve) => {
    resume = resolve;
  });
  const { bucket } = first.kernel;
  const get = bucket.get.bind(bucket);
  jest.spyOn(bucket, 'get').mockImplementation(async (key) => {
    const entry = await get(key);
    await resumed;
    return entry;
  });
  const writes = jest.spyOn(bucket, 'update');
  (first.kernel as any).catalog.find('counters.default.a').cache.invalidate();
  const pendingRequest = ask('a', 'add', 'm1').catch((error: Error) => error);
  await world.clock.advance(10);
  world.network.faults = { connected: (client) => client !== 'h1' };
  world.network.refresh();
  await world.clock.advance(6_000);
  resume();
  await world.clock.advance(100);
  expect(writes).not.toHaveBeenCalled();
  await world.clock.advance(30_000);
  await pendingRequest;
});
