// Messages that a machine sends with `sendTo` and `publish`.
import { assign, enqueueActions, sendTo, setup } from 'xstate';
import { eventMessage, targetOf } from '../../../../actors/machines/outbox/targets.ts';
import { FORGET } from '../../../../actors/runtime/index.ts';
import { Order } from '../../../../examples/kinds/order.ts';
import {
  actorOf,
  defineKind,
  type OutboxFailed,
  type Publication,
  publish,
  TroupeError,
} from '../../../../index.ts';
import { decode, encode, HEADER, respondError } from '../../../../messaging/envelope.ts';
import { idOfKey } from '../../../../messaging/identity.ts';
import type { Message } from '../../../../messaging/ports.ts';
import { parseStamp, stampHeader } from '../../../../messaging/session.ts';
import { add, Ledger, type LedgerEvent } from '../../../support/ledger.ts';
import { recordAt, startKinds } from '../../../support/user-kinds.ts';

const machine = setup({
  types: {} as {
    context: { failures: Omit<OutboxFailed, 'type'>[] };
    events:
      | { type: 'relay'; events: LedgerEvent[]; to?: string; kind?: string }
      | { type: 'later' | 'finish' }
      | { type: 'publish'; message: Publication }
      | OutboxFailed;
  },
}).createMachine({
  context: { failures: [] },
  initial: 'active',
  states: {
    active: {
      on: {
        relay: {
          actions: enqueueActions(({ event: { events, to = 'main', kind = Ledger }, enqueue }) => {
            for (const event of events) enqueue.sendTo(actorOf<LedgerEvent>(kind, to), event);
          }),
        },
        later: { actions: sendTo(() => actorOf(Ledger, 'main'), add('late'), { delay: 60_000 }) },
        publish: { actions: publish(({ event }) => event.message) },
        'outbox.failed': {
          actions: assign({ failures: ({ context, event }) => [...context.failures, event] }),
        },
        finish: 'done',
      },
    },
    done: { type: 'final', entry: sendTo(() => actorOf(Ledger, 'main'), add('last')) },
  },
});
const Relay = defineKind({ kind: 'Relay', machine });
// @ts-expect-error: a Ledger has no such event.
sendTo(() => actorOf(Ledger, 'main'), { type: 'other' });

const LEDGER = 'ledgers_actors_troupe_dev.default.main';
const RELAY = 'relays_actors_troupe_dev.default.a';
const relay = (...events: LedgerEvent[]) => ({ type: 'relay', events }) as const;

/** The two kinds run in separate services. */
async function started() {
  const kinds = await startKinds(Relay);
  const { world, run, api, serve } = kinds;
  const ledgers = await serve('ledgers', [Ledger]);
  const [sender, ledger] = [api.actor(Relay, 'a'), api.actor(Ledger, 'main')];
  const received = (subject: string) => {
    const messages: Message[] = [];
    world.network.bus('listener').subscribe(subject, (message) => messages.push(message));
    return messages;
  };
  const items = async () => (await run(ledger.get())).status.context.items;
  const failures = async () => (await run(sender.get())).status.context.failures;
  return { ...kinds, ledgers, sender, ledger, received, items, failures };
}

test('messages arrive in order, also from a timer and a final state, and leave nothing behind [long]', async () => {
  const { world, run, api, sender, items } = await started();
  await run(sender.send(relay(add(1), add(2), add(3))));
  await run(sender.send({ type: 'later' }));
  await world.clock.advance(60_000);
  await run(sender.send({ type: 'finish' }));
  await run(api.actor(Relay, 'b').send({ ...relay(add(1)), to: 'Ada@example.com/1' }));
  expect(await items()).toEqual({ a: [1, 2, 3, 'late', 'last'] });
  expect((await run(api.actor(Ledger, 'Ada@example.com/1').get())).status.context.items).toEqual({ a: [1] });
  expect((await recordAt(world, RELAY))?.actor.outgoing).toEqual({
    sequence: 5,
  });
  await world.clock.advance(2_000);
  const { outcomes } = (await recordAt(world, LEDGER))!.actor;
  expect(outcomes?.current).toHaveProperty('release');
});

test.each(['a replica starts', 'its finalizer is removed'])(
  'a deleted definition keeps its undelivered messages until %s [long]',
  async (end) => {
    const { world, run, api, serve, service, ledgers, sender, ledger } = await started();
    const definition = ['customresourcedefinitions', 'relays.actors.troupe.dev'] as const;
    await run(ledgers.stop());
    await run(sender.send(relay(add(1))));
    await run(service.stop());
    await run(api.delete(...definition));
    await world.clock.advance(30_000);
    expect((await recordAt(world, RELAY))?.actor.outgoing?.messages).toHaveLength(1);
    const { items: events } = await run(api.list('events'));
    expect(events).toContainEqual(expect.objectContaining({ reason: 'UndeliveredMessages' }));

    await serve('ledgers2', [Ledger]);
    if (end === 'a replica starts') await serve('s2');
    else await run(api.patch(...definition, { metadata: { finalizers: null } }));
    await world.clock.advance(30_000);
    expect(await recordAt(world, RELAY)).toBeUndefined();
    await expect(run(api.get(...definition))).rejects.toMatchObject({ code: 'NOT_FOUND' });
    if (end === 'a replica starts')
      expect((await run(ledger.get())).status.context.items).toEqual({ a: [1] });
  },
);

test('a message is applied once if its reply is lost and the sender stays down for long', async () => {
  const { world, run, serve, service, sender, ledger, items } = await started();
  world.network.faults = {
    onMessage: (from, to) => (from === 'ledgers' && to === 's1' ? 'drop' : 'deliver'),
  };
  await run(sender.send(relay(add(1), add(2))));
  service.crash();
  world.network.faults = {};
  await world.clock.advance(300_000);
  await run(ledger.send(add(1, 'client')));
  await serve('s2');
  await world.clock.advance(10_000);
  expect(await items()).toEqual({ a: [1, 2], client: [1] });
});

test('a copy that arrives after its release is not applied', async () => {
  const { world, run, sender, items } = await started();
  const copies: Message[] = [];
  world.network.faults = {
    onMessage(from, _to, subject, message) {
      if (from === 's1' && subject.endsWith(LEDGER)) copies.push(message!);
      return 'deliver';
    },
  };
  await run(sender.send(relay(add(1))));
  await world.clock.advance(200_000);
  const { subject, data, headers } = copies[0]!;
  const reply = await run(world.network.bus('late').request(subject, data, { headers, timeoutMs: 1_000 }));
  expect(decode(reply.data)).toMatchObject({ code: 410 });
  expect(await items()).toEqual({ a: [1] });
});

test('a former owner cannot renew a message that its successor has delivered and released', async () => {
  const { world, run, sender, items } = await started();
  let copy: Message | undefined;
  const onWatch = (client: string, _bucket: string, key: string) =>
    client === 's1' && key === RELAY ? { delayMs: 20_000 } : 'ok';
  world.network.faults = {
    onWatch,
    onMessage(from, to, subject, message) {
      if (subject.endsWith(LEDGER)) copy ??= message;
      return from === 'ledgers' && to === 's1' ? 'drop' : 'deliver';
    },
  };
  await run(sender.send(relay(add(1))));
  // The spec acts as the successor, whose commit the former owner does not see.
  const bucket = await run(world.network.store('successor').bucket('troupe_spec'));
  const { object, actor } = (await recordAt(world, RELAY))!;
  const revision = await run(
    bucket.put(RELAY, encode({ object, actor: { ...actor, outgoing: { sequence: 1 } } })),
  );
  const stamp = stampHeader({ ...parseStamp(copy!.headers[HEADER.session]!), since: revision });
  const headers = { [HEADER.id]: 'release', [HEADER.session]: stamp };
  await run(
    world.network
      .bus('successor')
      .request(copy!.subject, encode({ type: FORGET }), { headers, timeoutMs: 1_000 }),
  );
  world.network.faults = { onWatch };
  await world.clock.advance(30_000);
  expect(await items()).toEqual({ a: [1] });
});

test('a deleted sender stays until its messages are delivered', async () => {
  const { world, run, serve, ledgers, sender, items } = await started();
  await run(ledgers.stop());
  await run(sender.send(relay(add(1), add(2))));
  await run(sender.delete());
  await world.clock.advance(30_000);
  expect((await run(sender.get())).metadata.deletionTimestamp).toBeDefined();
  await expect(run(sender.send(relay(add(3))))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await serve('ledgers2', [Ledger]);
  await world.clock.advance(10_000);
  expect(await items()).toEqual({ a: [1, 2] });
  await expect(run(sender.get())).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('deleted actors that have messages for each other are both removed', async () => {
  const { world, run, api, serve, service } = await started();
  const [a, b] = [api.actor(Relay, 'a'), api.actor(Relay, 'b')];
  world.network.faults = { onMessage: (from, to) => (from === 's1' && to === 's1' ? 'drop' : 'deliver') };
  const to = (id: string) => ({
    ...relay({ type: 'finish' } as never),
    to: id,
    kind: 'relays.actors.troupe.dev',
  });
  await run(Promise.all([a.send(to('b')), b.send(to('a'))]));
  await run(Promise.all([a.delete(), b.delete()]));
  const uids = async () => (await run(api.list('relays'))).items.map(({ metadata }) => metadata.uid);
  const before = await uids();
  service.crash();
  await serve('s2');
  await world.clock.advance(20_000);
  expect([before.length, (await uids()).filter((uid) => before.includes(uid))]).toEqual([2, []]);
});

test('at most 64 events to a kind are in flight, and one that does not answer delays no other [long]', async () => {
  const { world, run, api, sender } = await started();
  const asked = new Set<string>();
  world.network.faults = {
    onMessage: (_from, _to, subject) =>
      /\.mail\.\w+\.ledgers_/.test(subject) && asked.add(subject) ? 'drop' : 'deliver',
  };
  await run(
    Promise.all(Array.from({ length: 80 }, (_, at) => sender.send({ ...relay(add(1)), to: `l${at}` }))),
  );
  await run(sender.send({ ...relay({ type: 'later' } as never), to: 'b', kind: 'relays.actors.troupe.dev' }));
  expect([asked.size, (await run(api.list('relays'))).items.length]).toEqual([64, 2]);
  world.network.faults = {};
  await world.clock.advance(20_000);
  expect((await run(api.list('ledgers'))).items).toHaveLength(80);
});

test('a full outbox refuses the event, and accepts it again when it has drained', async () => {
  const { world, run, serve, ledgers, sender } = await started();
  await run(ledgers.stop());
  const large = relay(add('x'.repeat(100_000)));
  await run(Promise.all([sender.send(large), sender.send(large)]));
  await expect(run(sender.send(large))).rejects.toMatchObject({ code: 'TOO_MANY_REQUESTS' });
  const many = relay(...Array.from({ length: 1_001 }, () => add(0)));
  await expect(run(sender.send(many))).rejects.toMatchObject({ code: 'STEP_FAILED' });
  await serve('ledgers2', [Ledger]);
  await world.clock.advance(10_000);
  expect(await run(sender.send(large))).toBe(true);
});

test('refused and undeliverable messages return to the sender and become dead letters', async () => {
  const { world, run, sender, received, items, failures } = await started();
  const letters = received('troupe.spec.dead.>');
  const veto = { type: 'veto', reason: 'no' } as const;
  await run(sender.send(relay(add(1), veto, { type: 'open' }, add(2))));
  await run(sender.send({ ...relay(add(3)), kind: 'missing.example.dev' }));
  await world.clock.advance(60_000);
  const to = { kind: 'ledgers.actors.troupe.dev', namespace: 'default', id: 'main' };
  expect(await failures()).toMatchObject([
    { to, event: veto, code: 'CONFLICT', message: 'no' },
    { to, code: 'CONFLICT', message: expect.stringContaining('does not handle "open"') },
    { to: { kind: 'missing.example.dev' }, code: 'NOT_FOUND' },
  ]);
  expect(await items()).toEqual({ a: [1, 2] });
  expect(letters).toHaveLength(3);
  expect([letters[0]!.subject, decode(letters[0]!.data)]).toMatchObject([
    `troupe.spec.dead.${LEDGER}`,
    { event: veto, from: RELAY, reason: { code: 409 } },
  ]);
  const reserved = relay({ type: 'object.delete' } as never);
  await expect(run(sender.send(reserved))).rejects.toThrow('"object.delete" is reserved');
});

test.each(['QUARANTINED', 'FORBIDDEN', 'TOO_LARGE', 'INVALID'] as const)(
  'a message returns to the sender if a receiver of release 0.2.0 answers %s',
  async (code) => {
    const { world, run, ledgers, sender, failures } = await started();
    await run(ledgers.stop());
    const asked: unknown[] = [];
    world.network.bus('former').subscribe('troupe.spec.>', (message) => {
      if (!message.subject.endsWith(LEDGER)) return;
      const { type } = decode(message.data) as { type?: string };
      asked.push(type);
      if (type) respondError(message, new TroupeError(type === FORGET ? 'FORBIDDEN' : code, 'refused'));
    });
    await run(sender.send(relay(add(1))));
    await world.clock.advance(60_000);
    expect(await failures()).toMatchObject([{ event: add(1), code, message: 'refused' }]);
    expect(asked.filter((type) => type === 'add')).toHaveLength(1);
  },
);

test("a deleted receiver's tombstone is kept until the sender has released it [long]", async () => {
  const { world, run, serve, service, sender, ledger } = await started();
  await world.host('h2', { historyRetention: { maxAgeMs: 30_000 } });
  world.network.faults = {
    onMessage: (from, to) => (from === 'ledgers' && to === 's1' ? 'drop' : 'deliver'),
  };
  await run(sender.send(relay(add(1))));
  service.crash();
  world.network.faults = {};
  await run(ledger.delete());
  const bucket = await run(world.network.store('reader').bucket('troupe_spec'));
  await world.clock.advance(300_000);
  expect((await run(bucket.history(LEDGER))).map(({ operation }) => operation)).toEqual(['delete']);
  await serve('s2');
  await world.clock.advance(300_000);
  expect(await run(bucket.history(LEDGER))).toEqual([]);
});

test('publish repeats a message with the same Nats-Msg-Id until its stream acknowledges it', async () => {
  const { world, run, serve, service, sender, received } = await started();
  const messages = received('orders.>');
  await run(
    sender.send({ type: 'publish', message: { stream: 'ORDERS', subject: 'orders.a', data: { n: 1 } } }),
  );
  service.crash();
  world.network
    .bus('stream')
    .subscribe('orders.>', (message) => message.respond(encode({ stream: 'ORDERS' })));
  await serve('s2');
  await world.clock.advance(10_000);
  await run(
    sender.send({ type: 'publish', message: { subject: 'orders.b', data: 'text', headers: { A: 'b' } } }),
  );
  await world.clock.advance(20_000);
  expect(messages.map(({ data }) => Buffer.from(data).toString())).toEqual(['{"n":1}', '{"n":1}', 'text']);
  const ids = messages.map(({ headers }) => headers['Nats-Msg-Id']);
  expect([ids[0] === ids[1], ids[1] === ids[2], messages[2]!.headers.A]).toEqual([true, false, 'b']);
});

test.each([
  [{ subject: '$KV.troupe_spec.a' }, 'is reserved'],
  [{ subject: 'troupe.spec.api.delete.pods.default.a' }, 'is reserved'],
  [{ subject: 'orders.*' }, 'not a valid subject'],
  [{ subject: 'a', headers: { A: 'b\r\nC: d' } }, 'cannot be sent'],
  [{ subject: 'a', stream: 'a.>' }, 'no stream name'],
  [{ subject: 'a', body: 1 }, 'unknown option "body"'],
  [{ subject: '語'.repeat(1_400) }, 'a subject of 4200 bytes'],
  [{ subject: 'a', stream: '語'.repeat(86) }, 'a stream name of 258 bytes'],
  [{ subject: 'a', stream: 'A', headers: { A: '語'.repeat(22_000) } }, 'headers of 66017 bytes'],
])('publish refuses invalid message %#', async (message, text) => {
  const { run, api } = await startKinds(Relay);
  await expect(run(api.actor(Relay, 'a').send({ type: 'publish', message }))).rejects.toThrow(text);
});

test('a string is an ID, except in the target of a kind with a spec that 0.11 has stored', () => {
  const sender = { plural: 'a', namespace: 'own', name: 'a' };
  const target = targetOf(Order, 'shop/first');
  const stored = { ...target, kind: { plural: target.kind.plural, namespaced: true } };
  const keys = [target, stored].map((to) => eventMessage(to, { type: 'pay' }, sender).to);
  expect(keys.map(idOfKey)).toMatchObject([
    { namespace: 'own', name: 'shop~2Ffirst' },
    { namespace: 'shop', name: 'first' },
  ]);
});
