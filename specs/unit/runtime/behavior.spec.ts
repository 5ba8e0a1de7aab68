// What the runtime does with each member of a behavior. Other files of this folder cover `groupCommit`, `limits`,
// `codec.upgrades` and `effectsToResume`.
import type {
  ActorHandle,
  Behavior,
  Decider,
  Decision,
  RunningWork,
} from '../../../actors/runtime/behavior.ts';
import { ANNOUNCE } from '../../../actors/runtime/facts/facts.ts';
import { DELETE, UPGRADE } from '../../../actors/runtime/message.ts';
import type { Runtime } from '../../../actors/runtime/runtime.ts';
import { hasHost } from '../../../actors/runtime/sharding/shard-groups.ts';
import type { ActorRecord } from '../../../actors/runtime/store/record/record.ts';
import { OUTBOX_DUE } from '../../../actors/runtime/timers/deadlines.ts';
import { decode, HEADER } from '../../../messaging/envelope.ts';
import { usernameOf } from '../../../messaging/user-header.ts';
import { change, type HostOptions, idOf, RuntimeWorld, reply } from '../../support/runtime-world.ts';

const KEY = 'counters.default.c';

type DeciderMembers = (counter: Decider, actor: ActorHandle) => Partial<Decider>;

/** The counter, with these members of its behavior and of its decider. */
function counterWith(members: Partial<Behavior>, deciderOf?: DeciderMembers): HostOptions {
  const behavior = (counter: Behavior): Behavior => ({
    ...counter,
    ...members,
    attach(actor) {
      const decider = counter.attach(actor);
      return { ...decider, ...deciderOf?.(decider, actor) };
    },
  });
  return { behavior };
}

/** Adds fields to each decision of the counter. */
function deciding(fieldsOf: (decision: Decision) => Partial<Decision>): DeciderMembers {
  return (counter) => ({
    async decide(message) {
      const decision = await counter.decide(message);
      return { ...decision, ...fieldsOf(decision) };
    },
  });
}

async function started(options: HostOptions) {
  const world = new RuntimeWorld();
  const host = await world.host('h1', options);
  // The host scans its new shards.
  await world.clock.advance(1);
  const deadLetters: unknown[] = [];
  world.network.bus('client').subscribe(world.subjects.deadAll, ({ data }) => deadLetters.push(decode(data)));
  return { world, host, send: world.send, deadLetters, state: async () => (await world.stored())!.actor };
}

/** Crashes the host, and waits until a new one has its shards. */
async function takeOver(world: RuntimeWorld, host: Runtime, options: HostOptions): Promise<Runtime> {
  host.crash();
  world.network.crash(host.name);
  const next = await world.host('h2', options);
  await world.clock.advance(8_000);
  return next;
}

describe('a kind with only the required members', () => {
  const rings: string[] = [];
  const alarm: HostOptions = {
    behavior: (_counter, host) => ({
      name: 'Alarm',
      attach: (actor) => ({
        decide(message) {
          if (message.origin.type !== 'timer')
            return change(
              actor,
              message,
              { value: 'set', deadlines: { ring: host.world.clock.now() + 30_000 } },
              'set',
            );
          rings.push(host.name);
          return change(actor, message, { value: 'rang', deadlines: {} });
        },
      }),
      repeatReply: (_request, { record }) => record.actor.value,
    }),
  };

  test('creates an actor by its first message, whose stored timer fires once on a second host after a crash', async () => {
    const { world, host, send, state } = await started(alarm);
    const set = () => send('set', { [HEADER.id]: 'm1', [HEADER.from]: 'api' });
    expect(await world.stored()).toBeUndefined();
    expect(await set()).toBe('set');
    const second = await takeOver(world, host, alarm);
    expect([second.activationCount, rings]).toEqual([0, []]);
    await world.clock.advance(60_000);
    expect(rings).toEqual(['h2']);
    expect(await set()).toBe('set');
    expect((await state()).value).toBe('rang');
    expect(world.lines.filter(({ level }) => level === 'error')).toEqual([]);
  });

  test('acknowledges the duplicate of a delete with a Status', async () => {
    const { send } = await started({});
    const remove = () => send(DELETE, { [HEADER.id]: 'm1' });
    await send('add');
    expect([await remove(), await remove()]).toMatchObject([
      reply('deleted'),
      { kind: 'Status', status: 'Success' },
    ]);
  });
});

test('`shardGroup` runs the kind only on the hosts of that group', async () => {
  const options = counterWith({ shardGroup: 'counters' });
  const { world, host } = await started(options);
  const isServed = () => world.clock.until(hasHost(world.network.bus('client'), world.subjects, 'counters'));
  expect(await isServed()).toBe(false);
  const member = await world.host('m1', { ...options, shardGroup: 'counters' });
  expect(await isServed()).toBe(true);
  const { value } = await world.clock.until(host.router.ask(idOf('c'), { type: 'add' }, { from: 'api' }));
  expect(value).toEqual(reply(1));
  expect([host, member].map((one) => [one.shardCount, one.activationCount])).toEqual([
    [64, 0],
    [64, 1],
  ]);
});

test('`codec.packing` changes only the stored form', async () => {
  const withContext = ({ object, actor }: ActorRecord, context: Record<string, unknown>) => ({
    object,
    actor: { ...actor, context },
  });
  const packing = {
    pack: (record: ActorRecord) => withContext(record, { n: record.actor.context.count }),
    unpack: (record: ActorRecord) => withContext(record, { count: record.actor.context.n }),
  };
  const options = counterWith({ codec: { packing } });
  const { world, host, send, state } = await started(options);
  await send('add');
  expect((await state()).context).toEqual({ n: 1 });
  await takeOver(world, host, options);
  expect(await send('add')).toEqual(reply(2));
});

test.each([true, false])(
  'the view shares a committed object unless `codec.isModifiedInPlace`: %s',
  async (isModifiedInPlace) => {
    const { world, host, send } = await started(counterWith({ codec: { isModifiedInPlace } }));
    await send('add');
    await world.clock.advance(10);
    const [viewed, cached] = [
      host.view.get(KEY)!.record.object,
      host.catalog.find(KEY)!.current!.record.object,
    ];
    expect(viewed).toEqual(cached);
    expect(viewed === cached).toBe(!isModifiedInPlace);
  },
);

test('`present` shows the object of a decision at its revision', async () => {
  const present: Behavior['present'] = ({ metadata }: any, revision) => [metadata.name, revision];
  const { host, send } = await started(
    counterWith(
      { present },
      deciding(({ record }) => ({ object: record?.object })),
    ),
  );
  expect(await send('add')).toEqual(['c', (await host.bucket.get(KEY))!.revision]);
});

test('`storesResult` stores the result of a message that has no identity', async () => {
  const storesResult: Behavior['storesResult'] = ({ event }) => event.type === 'add';
  const { send, state } = await started(
    counterWith(
      { storesResult },
      deciding(() => ({ headers: { [HEADER.result]: 'created' } })),
    ),
  );
  await send('add');
  expect((await state()).outcomes).toEqual({ current: { result: 'created' } });
  await send('arm');
  expect((await state()).outcomes).toBeUndefined();
});

test('`mayPresumeAbsent` saves the read of a key that the host has not seen', async () => {
  const { host, send } = await started(
    counterWith({ mayPresumeAbsent: ({ event }) => event.type === 'add' }),
  );
  const get = jest.spyOn(host.bucket, 'get');
  await send('add', {}, 'a');
  await send('arm', {}, 'b');
  expect(get.mock.calls.map(([key]) => key)).toEqual(['counters.default.b']);
});

test('`dueBefore` commits each of its events before the message, on the record that the one before left', async () => {
  function* dueBefore({ event }: { event: { type: string } }, actor: ActorHandle) {
    while (event.type === 'arm' && Number(actor.current?.record.actor.context.count ?? 0) < 2)
      yield { type: 'add' };
  }
  const { host, send } = await started(counterWith({ dueBefore }));
  expect(await send({ type: 'arm', ifCount: 2 })).toEqual({ accepted: true });
  expect(await host.bucket.history(KEY)).toHaveLength(3);
});

test('`needsActivation` loads the actor after a takeover, and its `work` keeps it in memory', async () => {
  const needsActivation = (record?: ActorRecord) => record?.actor.context.count === 1;
  const calls: string[] = [];
  const workOf = (): RunningWork => {
    const work = {
      isRunning: false,
      matches: (record?: ActorRecord) => work.isRunning === needsActivation(record),
      observe(record?: ActorRecord) {
        work.isRunning = needsActivation(record);
      },
      loaded: () => calls.push('loaded') < 0,
      committed(_stored: unknown, _isRemoved: boolean, perform: () => void) {
        calls.push('committed');
        perform();
      },
      close: () => void calls.push('close'),
    };
    return work;
  };
  const options = counterWith({ needsActivation }, () => ({ work: workOf() }));
  const { world, host, send } = await started(options);
  await send('add');
  const second = await takeOver(world, host, options);
  await world.clock.advance(120_000);
  expect(second.activationCount).toBe(1);
  expect(calls.splice(0)).toEqual(['loaded', 'committed', 'close', 'loaded']);
  await send('add');
  await world.clock.advance(120_000);
  expect([second.activationCount, calls]).toEqual([0, ['committed', 'close']]);
});

test('an outbox with something to deliver wakes the actor once for each number, and again after a takeover', async () => {
  const wakes: unknown[] = [];
  const options = counterWith({}, (counter, actor) => ({
    async decide(message) {
      const decision = await counter.decide(message);
      const { record } = decision;
      const sequence = Number(record?.actor.context.count);
      if (record)
        Object.assign(record.actor, {
          outgoing: { sequence, unreleased: sequence > 0 ? { other: sequence } : undefined },
        });
      if (message.event.deadline !== OUTBOX_DUE) return decision;
      wakes.push(actor.current!.record.actor.context.count);
      return { ...decision, value: { accepted: true } };
    },
  }));
  const { world, host, send } = await started(options);
  for (const type of ['add', 'add', 'reset', 'add']) {
    await send(type);
    await world.clock.advance(5_000);
  }
  expect(wakes).toEqual([1, 2, 1]);
  await takeOver(world, host, options);
  expect(wakes).toEqual([1, 2, 1, 1]);
});

describe('`release`', () => {
  /** A release whose upgrade adds 1 to a count of 0. `begun` has the count at the start of each effect. */
  function newer(isUrgent: boolean, begun: unknown[] = []): HostOptions {
    const isOutdated = ({ actor }: ActorRecord) => actor.context.count === 0;
    const members: Partial<Behavior> = {
      release: {
        digest: () => 'newer',
        isOutdated,
        needsUpgradeNow: (record) => isUrgent && isOutdated(record),
        canAllWait: () => !isUrgent,
      },
      dueBefore: (_message, { current }) =>
        current && isOutdated(current.record) ? [{ type: UPGRADE }] : [],
    };
    return counterWith(members, () => ({
      prepare: (message) =>
        message.event.type === UPGRADE ? { ...message, event: { type: 'add' } } : message,
      perform: (_effect, { record }) => void begun.push(record.actor.context.count),
    }));
  }

  test.each([
    [true, 1],
    [false, 0],
  ])('upgrades an idle actor after a takeover only if that cannot wait: %s', async (isUrgent, count) => {
    const { world, host, send, state } = await started({});
    await send('worked');
    await takeOver(world, host, newer(isUrgent));
    expect((await state()).context.count).toBe(count);
    expect(await send('add')).toEqual(reply(2));
  });

  test.each([
    ['older', 1],
    ['newer', 0],
  ])(
    'scans the records that the view omits only if their digest is not its own: %s',
    async (digest, count) => {
      const omitting = { limits: { idleRecordBytes: 1 }, digestIfIdle: () => digest };
      const { world, host, send, state } = await started(omitting);
      for (const name of ['c', 'd', 'e']) await send('worked', {}, name);
      const second = await takeOver(world, host, { ...newer(true), ...omitting });
      expect(second.view.idle.isWhole('counters')).toBe(false);
      expect((await state()).context.count).toBe(count);
    },
  );

  test('resumes the effects of an outdated record only after its upgrade', async () => {
    const { world, host, send } = await started({ onWork: () => new Promise(() => {}) });
    await send('work');
    const begun: unknown[] = [];
    await takeOver(world, host, newer(false, begun));
    expect(begun).toEqual([1]);
  });
});

describe('a fault', () => {
  test('fails only its message if `onFault` says so', async () => {
    const onStepFailed = jest.fn();
    const { send, state, deadLetters } = await started(
      counterWith({ onFault: () => 'failMessage' }, () => ({ onStepFailed })),
    );
    await send('add');
    expect(await send('throw', { [HEADER.from]: 'api' })).toMatchObject({
      details: { troupeCode: 'STEP_FAILED' },
    });
    expect(onStepFailed.mock.calls).toMatchObject([[{ actor: { context: { count: 1 } } }, 'throw: planted']]);
    expect((await state()).quarantine).toBeUndefined();
    expect(deadLetters).toMatchObject([{ event: { type: 'throw' } }]);
    expect(await send('add')).toEqual(reply(2));
  });

  test('that quarantines the actor is shown by `markQuarantined`, and reported to `onStepFailed`', async () => {
    const onStepFailed = jest.fn();
    const markQuarantined: Behavior['markQuarantined'] = (object, { message }) => ({
      ...object,
      status: { message },
    });
    const { world, send } = await started(counterWith({ markQuarantined }, () => ({ onStepFailed })));
    await send('add');
    await send('throw');
    const { object } = (await world.stored())!;
    expect(object.status).toEqual({ message: 'planted' });
    expect(onStepFailed.mock.calls).toMatchObject([
      [{ object }, 'throw: planted', { event: 'throw', message: 'planted' }],
    ]);
  });

  test.each([true, false])(
    'shows its text and its event unless `isConfidential`: %s',
    async (isConfidential) => {
      const { world, send, deadLetters } = await started(counterWith({ isConfidential }));
      await send('add');
      await send({ type: 'throw', data: 'password' });
      await world.clock.advance(10);
      const shown = JSON.stringify([world.lines, deadLetters, await world.stored()]);
      expect(deadLetters).toHaveLength(1);
      expect([shown.includes('planted'), shown.includes('password')]).toEqual([
        !isConfidential,
        !isConfidential,
      ]);
    },
  );
});

describe('a decision', () => {
  test('is stamped with the ID, the user and the fence of its message, whatever the behavior has set', async () => {
    const wrong = { applied: 'wrong', user: 'wrong', fences: { wrong: 1 } };
    const { send, state } = await started(
      counterWith({}, (counter, actor) => ({
        decide: (message) => (actor.current ? change(actor, message, wrong) : counter.decide(message)),
      })),
    );
    const stamp = () => state().then(({ applied, user, fences }) => [applied, user, fences]);
    await send('add', { [HEADER.id]: 'm1', [HEADER.from]: 'a', [HEADER.fence]: '7' });
    expect(await stamp()).toEqual(['m1', undefined, { a: 7 }]);
    await send('add', { [HEADER.id]: 'm2', [HEADER.from]: 'api' });
    expect(await stamp()).toEqual(['m2', usernameOf({ from: 'api' }), { a: 7 }]);
    await send('add', { [HEADER.id]: 'm3', [HEADER.from]: 'b', [HEADER.fence]: '9' });
    expect(await stamp()).toEqual(['m3', undefined, { a: 7, b: 9 }]);
  });

  test("publishes its facts and calls its listeners once, even if the store's reply is lost", async () => {
    const listener = jest.fn();
    const effects = [{ type: ANNOUNCE, params: { fact: 'rang' } }];
    const { world, host, send } = await started(
      counterWith(
        {},
        deciding(() => ({ fact: 'changed', effects, afterCommit: [listener] })),
      ),
    );
    const facts = world.facts();
    world.network.faults = { onWrite: (_client, _bucket, key) => (key === KEY ? 'loseReply' : 'ok') };
    expect(await send('add')).toEqual(reply(1));
    await world.clock.advance(10_000);
    expect(facts).toEqual([`${KEY}.changed`, `${KEY}.rang`]);
    expect(listener.mock.calls).toEqual([[(await host.bucket.get(KEY))!.revision]]);
  });

  test('that changes nothing can have effects, which are marked as not committed', async () => {
    const marks: boolean[] = [];
    const withEffect = deciding(() => ({ effects: [{ type: 'note', params: {} }] }));
    const { send } = await started(
      counterWith({}, (...args) => ({
        ...withEffect(...args),
        perform: (_effect, _stored, isCommitted) => void marks.push(isCommitted),
      })),
    );
    await send('add');
    await send('nonsense');
    expect(marks).toEqual([true, false]);
  });
});
