// The rules of `retry`, `cancel` and dead letters, on a cluster's host with a service. serve/repair.long.spec.ts
// generates the bugs that `retry` must repair.
import { assign, createMachine, fromPromise, sendTo } from 'xstate';
import { QUEUE_LIMITS } from '../../../actors/resources/operations/letter-queue.ts';
import { advanceMark } from '../../../actors/runtime/store/compaction/compaction-mark.ts';
import { PER_KIND } from '../../../actors/user-kinds/dead-letters/retention.ts';
import { actorOf, askActor, defineKind, invocationOf, refuse, withRetry } from '../../../index.ts';
import { defineHandlers, defineLog, serve } from '../../../library/actors/index.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { copyAll } from '../../support/copies.ts';
import { range } from '../../support/growth/application.ts';
import { meteredService } from '../../support/growth/service.ts';
import { injectLimits } from '../../support/limits.ts';
import { MachineHost } from '../../support/machine-host.ts';

const MINUTE_MS = 60_000;
const never = () => new Promise<never>(() => {});
const broken = () => Promise.reject(new TypeError('no address'));
const logger = { debug() {}, info() {}, warn() {}, error() {} };

/** An order whose `ship` does what `world.ship` does. */
function orders(shipping: any = {}, wrap = (logic: any) => logic) {
  const world = {
    ship: broken as () => Promise<unknown>,
    keys: [] as string[],
    signals: [] as AbortSignal[],
  };
  const ship = fromPromise(({ self, signal }) => {
    world.keys.push(invocationOf(self).key);
    world.signals.push(signal);
    return world.ship();
  });
  const kindOf = ({ onError, ...more }: any = shipping): any =>
    defineKind({
      kind: 'Order',
      machine: createMachine(
        {
          context: { notes: [] },
          initial: 'open',
          on: {
            note: { actions: assign({ notes: ({ context, event }: any) => [...context.notes, event.text] }) },
          },
          states: {
            open: { on: { pay: 'shipping' } },
            shipping: { invoke: { src: 'ship', onDone: 'shipped', onError }, ...more },
            shipped: {},
            returned: {},
          },
        } as any,
        { actors: { ship: wrap(ship) } },
      ),
    });
  return { world, kindOf };
}

async function paid({ world, kindOf }: ReturnType<typeof orders>, ship = world.ship) {
  world.ship = ship;
  const Order = kindOf();
  const host = await MachineHost.start(Order);
  const order: any = host.api.actor(Order, 'a');
  await host.run(order.send({ type: 'pay' }));
  const status = async () => (await host.run<any>(order.get())).status;
  const pass = async (minutes: number) => {
    for (const _ of range(minutes)) await host.clock.advance(MINUTE_MS);
  };
  const reason = async () => (await status()).conditions?.[0].reason;
  return { host, order, status, pass, reason, world, kindOf };
}

test('a failed machine names its cause, keeps events and timers, and continues once for a request', async () => {
  const { host, order, status, pass, world } = await paid(orders({ after: { 120000: 'returned' } }));
  expect((await status()).conditions).toMatchObject([
    { reason: 'Failed', name: 'ship', message: 'no address', stack: expect.stringContaining('repairs.long') },
  ]);
  expect(await host.run(order.send({ type: 'note', text: new Date(0) }))).toBe(false);
  await pass(5);
  expect(await host.run(order.retry({ dryRun: true }))).toMatchObject({ work: 1, skipped: 1 });
  expect(world.keys).toHaveLength(1);
  world.ship = never;
  expect(await host.run(order.retry({ requestId: 'one' }))).toMatchObject({
    work: 1,
    messages: 0,
    skipped: 1,
  });
  const [letter] = (await host.run<any>(host.api.list('deadletters'))).items;
  await host.run(host.api.redeliver(letter.metadata.name));
  expect(await status()).toEqual({ phase: 'shipping', context: { notes: [new Date(0).toISOString()] } });
  expect(world.keys).toEqual([world.keys[0], world.keys[0]]);
  const { changes } = await host.run<any>(host.api.history('orders', 'a'));
  expect(changes.map(({ cause }: any) => cause.name)).toContain('actor.retry');
  await pass(2);
  expect((await status()).phase).toBe('returned');
  expect(await host.run(order.retry())).toMatchObject({ work: 0, messages: 0 });
});

test('a repeated request does not continue work that has failed again', async () => {
  const { host, order, reason, world } = await paid(orders());
  for (const _ of range(3)) await host.run(order.retry({ requestId: 'one' }));
  expect([world.keys.length, await reason()]).toEqual([2, 'Failed']);
  await host.run(order.pause());
  await expect(host.run(order.retry())).rejects.toThrow('is paused');
});

test('cancel gives up a failed machine, or takes the onError that a later release has added', async () => {
  const stopped = await paid(orders());
  expect(await stopped.host.run(stopped.order.cancel())).toMatchObject({ work: 1 });
  expect(await stopped.status()).toEqual({ phase: 'shipping', context: { notes: [] }, error: 'no address' });
  expect(await stopped.host.run(stopped.order.retry())).toMatchObject({ work: 0 });
  const { host, order, status, kindOf, world } = await paid(orders());
  await host.crash([kindOf({ onError: 'returned' })]);
  await host.run(order.cancel());
  expect([await status(), world.keys.length]).toEqual([{ phase: 'returned', context: { notes: [] } }, 1]);
});

test.each([
  ['hangs', 'NoResult', never, undefined],
  ['keeps failing', 'KeepsFailing', broken, { attempts: Infinity }],
  ['keeps timing out', 'KeepsFailing', never, { attempts: Infinity, timeoutMs: 20_000, maxBackOffMs: 1 }],
])(
  'an invocation that %s is listed after five minutes, and cancelled into onError',
  async (_, why, ship, policy) => {
    const kinds = orders({ onError: 'returned' }, (logic) => (policy ? withRetry(logic, policy) : logic));
    const { host, order, status, pass, reason, world } = await paid(kinds, ship);
    await pass(4);
    expect([await reason(), await host.run(order.cancel())]).toMatchObject([undefined, { work: 0 }]);
    await pass(3);
    expect((await status()).conditions).toMatchObject([{ reason: why, name: 'ship' }]);
    const { length } = world.keys;
    await host.run(order.cancel());
    expect(await status()).toEqual({ phase: 'returned', context: { notes: [] } });
    expect([world.keys.length, world.signals.at(-1)!.aborted]).toEqual([length, ship === never]);
  },
);

test('work with a time limit of its own does not hang', async () => {
  const { pass, reason } = await paid(orders({ after: { 3600000: 'returned' } }), never);
  await pass(7);
  expect(await reason()).toBeUndefined();
});

test('an invocation that keeps crashing its process is listed, and retry ends its back-off', async () => {
  const { host, order, status, pass, reason, world } = await paid(orders(), never);
  for (let crashes = 0; crashes < 8 && (await reason()) === undefined; crashes += 1) {
    await host.crash();
    await host.clock.advance(2_000);
  }
  expect((await status()).conditions).toMatchObject([{ reason: 'KeepsFailing', name: 'ship' }]);
  world.ship = async () => {};
  await host.run(order.retry());
  await pass(0);
  expect([await status(), new Set(world.keys).size]).toEqual([
    { phase: 'shipped', context: { notes: [] } },
    1,
  ]);
});

test('an attempt that has crashed its process still times out', async () => {
  const policy = { attempts: 1, timeoutMs: 10 * MINUTE_MS };
  const kinds = orders({ onError: 'returned' }, (logic) => withRetry(logic, policy));
  const { host, status, pass, reason } = await paid(kinds, never);
  for (let crashes = 0; crashes < 8 && (await reason()) === undefined; crashes += 1) {
    await host.crash();
    await host.clock.advance(2_000);
  }
  await pass(15);
  expect(await status()).toEqual({ phase: 'returned', context: { notes: [] } });
});

test('a machine that 0.5.0 has stopped is listed, and continues from its history', async () => {
  const { world, kindOf } = orders();
  const { client, clock, run, start, stop, world: worldOf } = meteredService(1);
  const Order = kindOf();
  const order: any = client.actor(Order, 'a');
  await run(start([Order]));
  await run(order.send({ type: 'pay' }));
  await run(stop());
  const bucket = await clock.until(worldOf('former').store.bucket('troupe_dev'));
  const { key, value, revision } = (await clock.until(bucket.get('orders_actors_troupe_dev.default.a')))!;
  const { object, actor } = decode(value) as any;
  const former = {
    object: { ...object, status: { ...object.status, conditions: undefined } },
    actor: { ...actor, failedMachine: undefined },
  };
  await run(bucket.update(key, encode(former), revision));
  await run(start([Order]));
  expect((await run(client.list('orders', { fieldSelector: 'stuck=true' }))).items).toHaveLength(1);
  world.ship = async () => {};
  await run(order.retry());
  expect([(await run<any>(order.get())).status.phase, new Set(world.keys).size]).toEqual(['shipped', 1]);
});

test('a hanging handler is cancelled for its caller, and one without a caller becomes a dead letter', async () => {
  let hangs = true;
  const Till = defineHandlers({
    kind: 'Till',
    state: { texts: [] as number[] },
    handlers: { add: async ({ state }, text: string) => (hangs ? never() : state.texts.push(text.length)) },
  });
  await using app = await serve({ kinds: [Till], time: 'virtual', logger });
  const till = app.actor(Till, 'a');
  // Its JSON doubles in a dead letter, which an object could not hold.
  await till.send({ type: 'add', input: '"'.repeat(400_000) });
  await app.advance('6m');
  expect(await till.cancel()).toMatchObject({ work: 1 });
  await app.advance('1s');
  const { items } = await app.resource('deadletters').list();
  expect(items).toMatchObject([
    { spec: { message: 'cancelled by an operator', packedEvent: expect.any(String) } },
  ]);
  hangs = false;
  await till.retry();
  await app.advance('1s');
  expect((await till.get()).status).toMatchObject({ state: { texts: [400_000] } });
});

test('a log entry may be as large as an input, and a larger result is cancelled into onError', async () => {
  const Messages = defineLog<string>();
  const fetching = {
    src: fromPromise(async ({ input }: any) => 'x'.repeat(input)),
    input: ({ event }: any) => event.bytes,
    onDone: { target: 'idle', actions: Messages.append(({ event }: any) => event.output) },
    onError: 'idle',
  };
  const states = { idle: { on: { say: 'fetching' } }, fetching: { invoke: fetching } };
  const Chat: any = defineKind({
    kind: 'Chat',
    log: Messages,
    machine: createMachine({ initial: 'idle', states } as any),
  });
  await using app = await serve({ kinds: [Chat], time: 'virtual', logger });
  const chat: any = app.actor(Chat, 'a');
  for (const bytes of [900_000, 900_001, 2_000_000]) {
    await chat.send({ type: 'say', bytes });
    await app.advance('2s');
  }
  expect((await chat.get()).status.conditions).toMatchObject([{ reason: 'TooLarge' }]);
  await chat.cancel();
  expect((await chat.get()).status).toEqual({ phase: 'idle', context: {} });
  const { entries, last } = await chat.readLog({ last: 1 });
  expect([last, entries[0].value.length]).toEqual([2, 900_001]);
});

/** An inbox that throws on the items in `world.bad`, and senders with and without `outbox.failed`. */
function mail(options = {}) {
  const world = { bad: (_item: number): boolean => true };
  const add = assign(({ context, event }: any) => {
    if (world.bad(event.item)) throw new Error('broken');
    return { items: [...context.items, event.item] };
  });
  const on = { add: { actions: add }, veto: { actions: refuse('no') } };
  const Inbox: any = defineKind({
    kind: 'Inbox',
    machine: createMachine({ context: { items: [] }, on } as any),
  });
  const relay = {
    actions: sendTo(
      ({ event }: any) => actorOf(Inbox, event.to ?? 'main'),
      ({ event }: any) => event.event,
    ),
  };
  const senderOf = (kind: string, more = {}): any =>
    defineKind({ kind, machine: createMachine({ context: {}, on: { relay, ...more } } as any), ...options });
  const Refunder = senderOf('Refunder', { 'outbox.failed': { actions: assign({ isRefunded: true }) } });
  return { world, Inbox, Sender: senderOf('Sender'), Refunder };
}

test('retry skips what a sender has learned of and what was refused, and stops at an exception', async () => {
  const { world, Inbox, Sender, Refunder } = mail();
  const host = await MachineHost.start(Inbox, Sender, Refunder);
  const inbox: any = host.api.actor(Inbox, 'main');
  const relay = (kind: any, event: object) =>
    host.run(host.api.actor(kind, 'a').send({ type: 'relay', event }));
  await relay(Refunder, { type: 'add', item: 8 });
  await expect(host.run(inbox.send({ type: 'add', item: 9 }))).rejects.toThrow('broken');
  for (const type of ['veto', 'unknown']) await relay(Sender, { type });
  for (const item of [1, 2, 3]) await relay(Sender, { type: 'add', item });
  world.bad = (item) => item === 2;
  await expect(host.run(inbox.retry())).rejects.toMatchObject({ code: 'STEP_FAILED' });
  world.bad = () => false;
  expect(await host.run(inbox.retry())).toMatchObject({ messages: 2, skipped: 4 });
  expect((await host.run<any>(inbox.get())).status.context.items).toEqual([1, 2, 3]);
});

test("retry skips a client's event that 0.5.0 has stored, since the client may have sent it again", async () => {
  const { world, Inbox } = mail();
  await using app = await serve({ kinds: [Inbox], time: 'virtual', logger });
  const inbox: any = app.actor(Inbox, 'main');
  await inbox.apply({});
  await expect(inbox.send({ type: 'add', item: 1 })).rejects.toThrow('broken');
  await app.advance('1s');
  const letters = app.resource('deadletters');
  const [{ metadata }]: any = (await letters.list()).items;
  await letters.patch(metadata.name, { spec: { final: null, release: null } } as any);
  world.bad = () => false;
  expect(await inbox.retry()).toMatchObject({ messages: 0, skipped: 1 });
  expect(await app.failures()).toMatchObject([{ needsReview: true }]);
});

test('the limits apply at once to the errors that askActor has got', async () => {
  injectLimits(PER_KIND, { count: 2 });
  const { Inbox } = mail();
  const input = { id: 'main', event: { type: 'add', item: 1 } };
  const states = {
    idle: { on: { ask: 'asking' } },
    asking: { invoke: { src: askActor(Inbox), input, onError: 'idle' } },
  };
  const Asker: any = defineKind({
    kind: 'Asker',
    machine: createMachine({ initial: 'idle', states } as any),
  });
  await using app = await serve({ kinds: [Inbox, Asker], time: 'virtual', logger });
  for (const id of range(5)) await app.actor(Asker, `a${id}`).send({ type: 'ask' });
  await app.advance('5s');
  expect((await app.resource('deadletters').list()).items).toHaveLength(2);
});

test('a failed askActor is asked again, and the effect beside it repeats none of its messages', async () => {
  const { world, Inbox } = mail();
  world.bad = (item) => item === 2;
  const asking = {
    entry: 'notify',
    invoke: { src: askActor(Inbox), input: { id: 'main', event: { type: 'add', item: 2 } }, onDone: 'done' },
  };
  const notify = jest.fn(
    async (_: unknown, scope: any) => void (await scope.send(Inbox, 'main', { type: 'add', item: 1 })),
  );
  const states = { idle: { on: { go: 'asking' } }, asking, done: {} };
  const Asker: any = defineKind({
    kind: 'Asker',
    machine: createMachine({ initial: 'idle', states } as any),
    effects: { notify },
  } as any);
  const host = await MachineHost.start(Inbox, Asker);
  const asker: any = host.api.actor(Asker, 'a');
  await host.run(asker.send({ type: 'go' }));
  expect((await host.run<any>(asker.get())).status.conditions).toMatchObject([{ reason: 'Failed' }]);
  world.bad = () => false;
  for (const actor of [asker, host.api.actor(Inbox, 'main')]) await host.run(actor.retry());
  const [{ status }, inbox] = await host.run<any>(
    Promise.all([asker.get(), host.api.actor(Inbox, 'main').get()]),
  );
  expect([status.phase, inbox.status.context.items, notify.mock.calls.length]).toEqual(['done', [1, 2], 2]);
});

test('a machine whose child has failed to start continues in the state that it had entered', async () => {
  let isBroken = true;
  const child = createMachine({
    context: () => (isBroken ? JSON.parse('') : {}),
    initial: 'working',
    states: { working: { after: { 10: 'done' } }, done: { type: 'final' } },
  });
  const states = {
    waiting: { after: { 10: 'running' } },
    running: { invoke: { src: child, onDone: 'done' } },
    done: {},
  };
  const { host, actor, status } = await MachineHost.of(createMachine({ initial: 'waiting', states }));
  expect(await status()).toMatchObject({ phase: 'running', conditions: [{ reason: 'Failed' }] });
  isBroken = false;
  await host.run(actor.retry());
  expect(await status()).toEqual({ phase: 'done', context: {} });
});

test.each([false, true])(
  'dead letters leave the memory, and are found by receiver and in order, also after a refusal (copied: %s)',
  async (areCopied) => {
    injectLimits(QUEUE_LIMITS, { inView: 0, page: 16 });
    const { world, Inbox, Sender } = mail();
    const { client, run, start, replicas } = meteredService();
    await run(start([Inbox, Sender]));
    const sizes = { main: 100, other: 10 };
    for (const [to, count] of Object.entries(sizes))
      await run(
        Promise.all(
          range(count).map((item) =>
            client.actor(Sender, to).send({ type: 'relay', to, event: { type: 'add', item } }),
          ),
        ),
      );
    const { view, bucket } = replicas[0]!.replica.source;
    if (areCopied) {
      await run(advanceMark(bucket as any, { compactedRevision: await bucket.lastRevision() }));
      await run(copyAll(bucket, 'deadletters.>'));
    }
    expect(view.count('deadletters')).toBeLessThan(5);
    const names = new Set<string>();
    for (let token: string | undefined, isFirst = true; isFirst || token; isFirst = false) {
      const { items, metadata } = (
        await run(
          client.raw.list({ plural: 'deadletters', namespace: '', name: '' }, { limit: 40, continue: token }),
        )
      ).list;
      for (const {
        metadata: { name },
      } of items)
        names.add(name);
      token = metadata.continue;
    }
    expect(names.size).toBe(110);
    for (const [id, count] of Object.entries(sizes)) {
      const inbox: any = client.actor(Inbox, id);
      world.bad = (item) => item === 3;
      await expect(run(inbox.retry())).rejects.toThrow('broken');
      world.bad = () => false;
      expect(await run(inbox.retry())).toMatchObject({ messages: count - 3 });
      expect((await run<any>(inbox.get())).status.context.items).toEqual(range(count));
    }
  },
);

test.each([
  [undefined, 720],
  ['48h', 48],
])(
  'with the retention %s, the limit deletes dead letters after %d hours, and warns before',
  async (deadLetterRetention, hours) => {
    injectLimits(PER_KIND, { count: 3 });
    const { Inbox, Sender } = mail({ deadLetterRetention });
    const warn = jest.fn();
    await using app = await serve({ kinds: [Inbox, Sender], time: 'virtual', logger: { ...logger, warn } });
    const count = async () => (await app.resource('deadletters').list()).items.length;
    for (const item of range(5))
      await app.actor(Sender, 'a').send({ type: 'relay', event: { type: 'add', item } });
    await app.advance('2m');
    expect(JSON.stringify(warn.mock.calls)).toContain('dead letters exceed their limit');
    const [, at] = /^troupe_dead_letters_expiry_timestamp_seconds\{resource="senders\w+"\} (\d+)$/m.exec(
      await app.metrics(),
    )!;
    const { metadata } = (await app.resource('deadletters').list()).items[0]!;
    expect(Number(at) - Date.parse(metadata.creationTimestamp!) / 1_000).toBe(hours * 3_600);
    await app.advance(`${hours - 1}h`);
    expect(await count()).toBe(5);
    await app.advance('3h');
    expect([await count(), await app.metrics()]).toEqual([
      3,
      expect.not.stringContaining('expiry_timestamp_seconds{'),
    ]);
  },
);
