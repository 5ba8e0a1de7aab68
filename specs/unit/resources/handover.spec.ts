// The objects and machines of whole hosts during a handover or a takeover of their shards.

import type { EffectScope } from '../../../actors/machines/index.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { shardOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { counterKind } from '../../support/counter.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

const subjects = subjectsOf('spec');
const idOf = (name: string) => ({ plural: 'counters', namespace: 'default', name });

function mailboxSender(world: KernelWorld) {
  const bus = world.network.bus('asker');
  return (name: string, type: string, id: string, body?: unknown) =>
    bus.request(subjects.mail(shardOf(idOf(name), 64), idOf(name)), encode({ type, body }), {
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

test("a machine's effect can ask another actor while both of their shards are handed over", async () => {
  const world = new KernelWorld().withKinds(POD_KINDS);
  const work = slowWork(async ({ self, ask }) => {
    await ask(idOf(self.name === 'a' ? 'b' : 'a'), { type: 'add' });
  });
  const options = { definitions: [work.kind()] };
  const first = await world.host('h1', options);
  const ask = mailboxSender(world);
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
  expect(second.kernel.shardCount).toBe(64);
  expect(work.begun).toEqual(['a', 'b']);
  const read = await world.network.store('reader').bucket('troupe_spec');
  for (const name of ['a', 'b']) {
    const entry = await world.clock.until(read.get(`counters.default.${name}`));
    expect((decode(entry!.value) as any).object.status).toEqual({ state: 'resting', count: 1, fired: 0 });
  }
});

test("the next owner resumes a machine's effect that does not finish before the handover timeout", async () => {
  const world = new KernelWorld().withKinds(POD_KINDS);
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
    const world = new KernelWorld().withKinds(POD_KINDS);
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

test('offers and runs each pod once during a rolling restart of hosts [long]', async () => {
  const world = new KernelWorld().withKinds(POD_KINDS);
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

test('pods that are created while a host is down run once its shards have moved', async () => {
  const world = new KernelWorld().withKinds(POD_KINDS);
  const first = await world.host('h1');
  const second = await world.host('h2');
  await world.clock.advance(3_000);
  await world.agent('n1');
  second.crash();
  world.network.crash('h2');
  const client = world.client();
  const all = Promise.all(Array.from({ length: 20 }, (_, index) => client.create(podNamed(`w${index}`))));
  await world.clock.advance(12_000);
  await world.clock.until(all);
  await world.clock.advance(1_000);
  expect(first.kernel.shardCount).toBe(64);
  const { items } = await world.clock.until(client.list('pods'));
  expect(items.map(({ status }) => (status as { phase: string }).phase)).toEqual(Array(20).fill('Running'));
});

test('a pod runs after a NATS restart has lost the leases', async () => {
  const world = new KernelWorld().withKinds(POD_KINDS);
  const first = await world.host('h1');
  await world.agent('n1');
  world.network.restart();
  await world.clock.advance(10_000);
  expect(first.kernel.shardCount).toBe(64);
  const client = world.client();
  await world.clock.until(client.create(podNamed('web')));
  await world.clock.advance(100);
  expect((await world.clock.until(client.get('pods', 'default/web'))).status).toMatchObject({
    phase: 'Running',
  });
});
