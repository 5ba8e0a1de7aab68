// Every wait of an actor has a name, which `why` gives.
import {
  actorOf,
  askActor,
  defer,
  defineHandlers,
  defineKind,
  type HandlerScope,
  serve,
} from 'troupe/actors';
import { createMachine, fromPromise, sendTo } from 'xstate';
import { DEFERRAL_LIMITS } from '../../../actors/machines/decisions/decide-deferred.ts';
import { storedWaits } from '../../../actors/machines/index.ts';
import { diagnoseActor } from '../../../client/diagnosis.ts';
import { injectLimits } from '../../support/limits.ts';
import { recordAt, startKinds } from '../../support/user-kinds.ts';

const forever = () => new Promise(() => {});

const wallets = (options: object = {}, more: object = {}): any => {
  const Wallet: any = defineHandlers({
    kind: 'Wallet',
    state: {},
    handlers: {
      hang: forever,
      credit() {},
      pay: ({ call }: HandlerScope<object>, to: string) => (call(Wallet, to) as any).credit(),
      spread({ send }: HandlerScope<object>, count: number) {
        for (let at = 0; at < count; at += 1) (send(Wallet, 'to') as any).credit();
      },
      fail() {
        throw new Error('no luck');
      },
      ...more,
    },
    ...options,
  });
  return Wallet;
};

async function started(Kind: any, ...more: any[]) {
  const it = await startKinds(Kind, ...more);
  const actor = (id: string): any => it.api.actor(Kind, id);
  const send = (id: string, type: string, input?: unknown) => it.run(actor(id).send({ type, input }));
  const lines = (findings: any[]) =>
    findings.map(({ name, reason, message }) => `${name} ${reason}: ${message}`);
  const why = async (id: string) => {
    const { causes, waits }: any = await it.world.clock.until(actor(id).why());
    return [...lines(causes).map((line) => `cause ${line}`), ...lines(waits)];
  };
  return { ...it, actor, send, why };
}

test('an idle actor waits for nothing', async () => {
  const { send, why } = await started(wallets());
  await send('a', 'credit');
  expect(await why('a')).toEqual([]);
});

test('a permit, with its holders', async () => {
  const { send, why, world } = await started(wallets({ concurrency: 2 }));
  for (const id of ['a', 'b', 'c']) await send(id, 'hang');
  await world.clock.advance(3_000);
  expect(await why('c')).toEqual([
    'c Permit: "hang" waits for a permit (concurrency is 2), held by wallets "a", wallets "b" (for 3s)',
  ]);
});

test('a call, and what its receiver does', async () => {
  const { send, why } = await started(wallets());
  await send('b', 'hang');
  await send('a', 'pay', 'b');
  await send('a', 'credit');
  expect(await why('a')).toEqual([
    'a Running: "pay" is running (for 1s)',
    'a Call: it awaits the answer to "credit" from wallets "b" (for 1s)',
    'a Deferred: its state defers 1 event, of which "credit" is first',
    'b Running: "hang" is running (for 1s)',
    'b Deferred: it is busy, and holds 1 request back',
  ]);
});

test('a call whose handler outlasts the timeout of a request has no error', async () => {
  const { send, why, world } = await started(wallets({}, { credit: forever }));
  await send('a', 'pay', 'b');
  await world.clock.advance(12_000);
  expect((await why('a'))[1]).toMatch(
    /^a Call: it awaits the answer to "credit" from wallets "b" \(for \w+\)$/,
  );
});

test('an overdue message has the name of its event', async () => {
  const Wallet = wallets({}, { later: ({ send }: any) => void send(Wallet, 'a', { delay: '1h' }).credit() });
  const { send, api, run, world } = await started(Wallet);
  await send('a', 'later');
  const late = Object.create(api, { clock: { value: { now: () => world.clock.now() + 7_200_000 } } });
  late.list = api.list.bind(api);
  const { causes } = await run(diagnoseActor(late, Wallet.kind, await run(api.actor(Wallet, 'a').get())));
  expect(causes).toMatchObject([{ message: expect.stringMatching(/^the timer "credit" was due \w+ ago$/) }]);
});

test('the delay of a retry', async () => {
  const { send, why } = await started(wallets({ retry: { attempts: 3, backOffMs: 30_500 } }));
  await send('a', 'fail');
  expect(await why('a')).toEqual(['a RetryDelay: "fail" has failed, and its attempt 2 is due in 30s']);
});

test('a receiver that is paused, and a full outbox', async () => {
  const { send, why, run, actor } = await started(wallets());
  await send('to', 'credit');
  await run(actor('to').pause());
  await send('a', 'spread', 1_000);
  expect(await why('a')).toEqual([
    expect.stringMatching(/^a Delivery: its outbox has 1000 messages for wallets "to".*is paused/),
    expect.stringMatching(/^a OutboxFull: /),
    'to Paused: an operator has paused it; "troupe actor resume" continues it',
  ]);
  await send('a', 'spread', 1_000);
  await send('a', 'spread', 1);
  expect((await why('a'))[0]).toMatch(
    /^a Commit: the result of "spread" is not stored yet: .*outbox is full/,
  );
});

test('a full receiver', async () => {
  injectLimits(DEFERRAL_LIMITS, { events: 2 });
  const { send, why } = await started(wallets());
  await send('to', 'hang');
  await send('a', 'spread', 5);
  expect((await why('a'))[0]).toMatch(
    /^a ReceiverFull: its outbox has 3 messages for wallets "to".*at most 2/,
  );
});

test('a receiver whose kind has no replica', async () => {
  const Other = defineKind({ kind: 'Other', machine: createMachine({}) });
  const actions = sendTo(() => actorOf(Other, 'x'), { type: 'hello' });
  const Sender = defineKind({ kind: 'Sender', machine: createMachine({ on: { go: { actions } } }) });
  const { send, why, run, service, serve } = await started(Sender, Other);
  await run(service.stop());
  await serve('s2', [Sender]);
  await send('a', 'go');
  expect((await why('a')).at(-1)).toMatch(/^x NoHost: no replica serves/);
});

test('a cycle of machines that ask each other', async () => {
  const input = ({ self }: any) => ({
    id: self.id === 'a' ? 'b' : 'a',
    event: { type: 'ask' },
  });
  const states = {
    idle: { on: { go: 'asking', ask: { actions: defer() } } },
    asking: {
      invoke: { src: askActor('peers.actors.troupe.dev'), input },
      on: { ask: { actions: defer() } },
    },
  };
  const Peer = defineKind({ kind: 'Peer', machine: createMachine({ initial: 'idle', states } as any) });
  const { send, why, world } = await started(Peer);
  await send('a', 'go');
  await send('b', 'go');
  await world.clock.advance(10_000);
  expect((await why('a'))[0]).toBe(
    'cause a Cycle: actors wait for each other: peers "a" -> peers "b" -> peers "a"',
  );
});

test('a machine whose work was cancelled has a problem', async () => {
  const invoke = { src: fromPromise(() => Promise.reject(new Error('no luck'))) };
  const machine = createMachine({
    initial: 'idle',
    states: { idle: { on: { go: 'busy' } }, busy: { invoke } },
  });
  const { send, why, run, actor } = await started(defineKind({ kind: 'Job', machine }));
  await send('a', 'go');
  expect(await why('a')).toEqual(['cause a Stuck: Failed: no luck']);
  await run(actor('a').cancel());
  expect(await why('a')).toEqual([expect.stringMatching(/^cause a Cancelled: .*"troupe actor edit"/)]);
  await run(actor('a').edit({ state: 'idle' }));
  expect(await why('a')).toEqual([]);
});

test('an upgrade after an edit, while no replica runs', async () => {
  const { send, why, run, actor, service } = await started(wallets());
  await send('a', 'credit');
  await run(service.stop());
  await run(actor('a').edit({ context: { state: { cents: 1 } } }));
  expect((await why('a')).map((line) => line.split(':')[0])).toEqual(['cause a NoHost', 'a Upgrade']);
});

test('an effect, and a request that has overtaken an earlier one', async () => {
  const machine = createMachine({
    initial: 'idle',
    states: { idle: { on: { go: 'busy' } }, busy: { entry: 'ship' } },
  });
  const Job = defineKind({ kind: 'Job', machine, effects: { ship: forever } } as any);
  const { send, why, service } = await started(Job);
  await send('a', 'go');
  const identity = { session: 'other', sequence: 2, after: 1, floor: 1 };
  const message = { origin: { type: 'request', identity }, id: 'late', event: { type: 'go' }, answer() {} };
  service.hosts[0]!.catalog.find('jobs_actors_troupe_dev.default.a')!.deliver(message as never);
  expect(await why('a')).toEqual([
    'a Running: the effect "ship" is running',
    'a Parked: later requests of a client wait until its earlier one is applied',
  ]);
});

test('a full log, and running work that another release has stored', async () => {
  const { send, world } = await started(wallets());
  await send('a', 'hang');
  const { object, actor } = (await recordAt(world, 'wallets_actors_troupe_dev.default.a'))!;
  const log = { first: 1, last: 1, tail: [{ first: 1, bytes: 200_000, entries: [] }] };
  const record = { object, actor: { ...actor, outgoing: { sequence: 0, log } } };
  const reasons = (release: string) => storedWaits(record, release).map(({ reason }) => reason);
  expect([reasons(actor.release!.digest), reasons('next')]).toEqual([['LogFull'], ['Upgrade', 'LogFull']]);
});

test('its turn among the suspects of a crash [long]', async () => {
  const { send, why, serve, service, world } = await started(wallets());
  for (const id of ['a', 'b']) await send(id, 'hang');
  let replica = service;
  for (const name of ['s2', 's3']) {
    replica.crash();
    replica = await serve(name);
    await world.clock.advance(8_000);
  }
  const reasons = [...(await why('a')), ...(await why('b'))].map((line) => line.split(/[ :]/)[1]);
  expect(reasons.sort()).toEqual(['Restart', 'Running']);
});

test('the app of serve has it too', async () => {
  const Wallet = wallets({ concurrency: 1 });
  await using app = await serve({ kinds: [Wallet], time: 'virtual' });
  for (const id of ['a', 'b']) await app.actor(Wallet, id).send({ type: 'hang' });
  expect(await app.actor(Wallet, 'b').why()).toMatchObject({
    causes: [],
    waits: [{ kind: 'Wallet', namespace: 'default', name: 'b', reason: 'Permit' }],
  });
  await expect(app.actor(Wallet, 'c').why()).rejects.toMatchObject({ code: 'NOT_FOUND' });
});
