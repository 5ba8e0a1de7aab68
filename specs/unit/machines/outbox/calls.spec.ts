// Calls that wait for the other actor: `askActor`, `scope.send` and `scope.ask`.
import { assign, setup } from 'xstate';
import { askActor, defineKind, effect, type TroupeError, type UserScope } from '../../../../index.ts';
import { KernelWorld } from '../../../support/kernel-world.ts';
import { BASE_KINDS } from '../../../support/kind-sets.ts';
import { add, Ledger, type LedgerEvent } from '../../../support/ledger.ts';
import { recordAt, startKinds } from '../../../support/user-kinds.ts';

const Asker = defineKind({
  kind: 'Asker',
  machine: setup({
    types: {} as {
      context: { position?: number; error?: string };
      events: { type: 'add'; timeoutMs?: number | null } | { type: 'veto' };
    },
    actors: { add: askActor(Ledger, 'add'), any: askActor(Ledger) },
  }).createMachine({
    context: {},
    initial: 'idle',
    states: {
      idle: { on: { add: 'adding', veto: 'vetoing' } },
      adding: {
        invoke: {
          src: 'add',
          input: ({ event }) => ({
            id: 'main',
            event: add('x'),
            ...('timeoutMs' in event && { timeoutMs: event.timeoutMs }),
          }),
          onDone: { target: 'idle', actions: assign({ position: ({ event }) => event.output.position }) },
          onError: {
            target: 'idle',
            actions: assign({ error: ({ event }) => (event.error as TroupeError).code }),
          },
        },
      },
      vetoing: {
        invoke: {
          src: 'any',
          input: { id: 'main', event: { type: 'veto', reason: 'no funds' } },
          onError: {
            target: 'idle',
            actions: assign({ error: ({ event }) => (event.error as Error).message }),
          },
        },
      },
    },
  }),
});

/** A kind that runs `work` on entry to its state `working`, twice if `isTwice`. */
function workerKind(work: (scope: UserScope<unknown>) => Promise<void>, isTwice = false) {
  const machine = setup({ actions: { work: effect() } }).createMachine({
    initial: 'idle',
    on: { start: { target: '.working', reenter: true }, stop: '.idle' },
    states: { idle: {}, working: { entry: isTwice ? ['work', 'work'] : 'work' } },
  });
  return defineKind({ kind: 'Worker', machine, effects: { work: (_, scope) => work(scope) } });
}

async function started(kind: Parameters<typeof startKinds>[0]) {
  const kinds = await startKinds(kind);
  const ledgers = await kinds.serve('ledgers', [Ledger]);
  const ledger = kinds.api.actor(Ledger, 'main');
  const items = async () => (await kinds.run(ledger.get())).status.context.items.a;
  return { ...kinds, ledgers, ledger, items };
}

test('askActor gets the reply or the refusal', async () => {
  const { run, api, items } = await started(Asker);
  const asker = api.actor(Asker, 'a');
  for (const type of ['add', 'add', 'veto'] as const) await run(asker.send({ type }));
  expect((await run(asker.get())).status.context).toEqual({ position: 2, error: 'no funds' });
  expect(await items()).toEqual(['x', 'x']);
});

test('askActor stores its event with the step that starts it, and its reply with the next', async () => {
  const { world, run, api } = await started(Asker);
  let writes = 0;
  world.network.faults = {
    onWrite: (_client, _bucket, key) => {
      if (key.startsWith('askers')) writes += 1;
      return 'ok';
    },
  };
  await run(api.actor(Asker, 'a').send({ type: 'add' }));
  await world.clock.advance(5_000);
  expect((await run(api.actor(Asker, 'a').get())).status.context).toEqual({ position: 1 });
  expect(writes).toBe(2);
});

test('askActor does not overtake the call of an entry effect of its state', async () => {
  const Both = defineKind({
    kind: 'Both',
    machine: setup({ actors: { add: askActor(Ledger, 'add') }, actions: { first: effect() } }).createMachine({
      initial: 'idle',
      states: {
        idle: { on: { go: 'calling' } },
        calling: { entry: 'first', invoke: { src: 'add', input: { id: 'main', event: add('second') } } },
      },
    }),
    effects: { first: async (_params, { send }) => void (await send(Ledger, 'main', add('first'))) },
  });
  const { world, run, api, items } = await started(Both);
  await run(api.actor(Both, 'a').send({ type: 'go' }));
  await world.clock.advance(1_000);
  expect(await items()).toEqual(['first', 'second']);
});

test('a machine that throws on the reply of askActor is stuck, and its outbox goes on', async () => {
  let isBroken = true;
  const position = ({ event }: { event: { output: { position: number } } }) => {
    if (isBroken) throw new Error('not yet');
    return event.output.position;
  };
  const Fragile = defineKind({
    kind: 'Fragile',
    machine: setup({ actors: { add: askActor(Ledger, 'add') } }).createMachine({
      context: { position: 0 },
      initial: 'idle',
      states: {
        idle: { on: { go: 'calling' } },
        calling: {
          invoke: {
            src: 'add',
            input: { id: 'main', event: add('x') },
            onDone: { target: 'idle', actions: assign({ position }) },
          },
        },
      },
    }),
  });
  const { world, run, api, items } = await started(Fragile);
  const actor = api.actor(Fragile, 'a');
  await run(actor.send({ type: 'go' }));
  await world.clock.advance(5_000);
  expect((await run(actor.get())).status).toMatchObject({
    conditions: [{ type: 'Stuck', reason: 'StepFailed' }],
  });
  expect((await recordAt(world, 'fragiles_actors_troupe_dev.default.a'))!.actor.outgoing).not.toHaveProperty(
    'messages',
  );
  isBroken = false;
  await world.clock.advance(30_000);
  expect((await run(actor.get())).status.context).toEqual({ position: 1 });
  expect(await items()).toEqual(['x']);
});

test('askActor times out while the receiver is down, and its event is still applied', async () => {
  const { world, run, api, serve, ledgers, items } = await started(Asker);
  await run(ledgers.stop());
  await run(api.actor(Asker, 'a').send({ type: 'add', timeoutMs: 2_000 }));
  await world.clock.advance(2_000);
  expect((await run(api.actor(Asker, 'a').get())).status.context).toEqual({ error: 'TIMEOUT' });
  await serve('ledgers2', [Ledger]);
  await world.clock.advance(10_000);
  expect(await items()).toEqual(['x']);
});

test.each([{}, { timeoutMs: null }])('askActor with %j waits until the receiver is back', async (input) => {
  const { world, run, api, serve, ledgers } = await started(Asker);
  const asker = api.actor(Asker, 'a');
  await run(ledgers.stop());
  await run(asker.send({ type: 'add', ...input }));
  await world.clock.advance(60_000);
  const text = expect.stringContaining('it awaits the answer to "add" from ledger');
  expect((await run(asker.why())).waits).toContainEqual(
    expect.objectContaining({ reason: 'Call', message: text }),
  );
  expect((await run(asker.get())).status.phase).toBe('adding');
  await serve('ledgers2', [Ledger]);
  await world.clock.advance(10_000);
  expect((await run(asker.get())).status.context).toEqual({ position: 1 });
});

test.each([1, 2, 3])('askActor gets the first reply if its host crashes after commit %d', async (commits) => {
  const { world, run, api, serve, service, ledger, items } = await started(Asker);
  let writes = 0;
  world.network.faults = {
    onWrite: (client, _bucket, key) =>
      client === 's1' && key.startsWith('askers') && ++writes > commits ? 'loseRequest' : 'ok',
  };
  await run(api.actor(Asker, 'a').send({ type: 'add' }));
  service.crash();
  await run(ledger.send(add('other')));
  await serve('s2');
  await world.clock.advance(10_000);
  const received = (await items())!;
  expect([...received].sort()).toEqual(['other', 'x']);
  expect((await run(api.actor(Asker, 'a').get())).status.context).toEqual({
    position: received.indexOf('x') + 1,
  });
});

test('an effect that runs again after a crash gets the same outcomes, and a new entry sends again', async () => {
  const runs: unknown[][] = [];
  const Worker = workerKind(async ({ send, ask }) => {
    const outcomeOf = (event: LedgerEvent) =>
      ask(Ledger, 'main', event).catch((error: TroupeError) => error.code);
    const { kind } = await send(Ledger, 'main', add(1));
    runs.push([kind, await outcomeOf(add(2)), await outcomeOf({ type: 'open' })]);
  });
  const { world, run, api, serve, service, ledger, items } = await started(Worker);
  const worker = api.actor(Worker, 'a');
  await run(worker.send({ type: 'start' }));
  service.crash();
  await run(ledger.send({ type: 'close' }));
  await world.clock.advance(200_000);
  await serve('s2');
  await world.clock.advance(10_000);
  const first = ['Ledger', { position: 2 }, 'CONFLICT'];
  expect([runs, await items()]).toEqual([
    [first, first],
    [1, 2],
  ]);
  await run(ledger.send({ type: 'open' }));
  await run(worker.send({ type: 'start' }));
  expect(await items()).toEqual([1, 2, 1, 2]);
  await run(worker.send({ type: 'stop' }));
  await world.clock.advance(1_000);
  expect((await recordAt(world, 'workers_actors_troupe_dev.default.a'))?.actor.outgoing).toEqual({
    sequence: 6,
  });
});

test('two effects of one state each send, in the order of their calls', async () => {
  const all = Array.from({ length: 60 }, (_, item) => item);
  const Worker = workerKind(async ({ send }) => {
    await Promise.all(all.map((item) => send(Ledger, 'main', add(item))));
  }, true);
  const { world, run, api, items } = await started(Worker);
  await run(api.actor(Worker, 'a').send({ type: 'start' }));
  await world.clock.advance(5_000);
  expect(await items()).toEqual([...all, ...all]);
});

test("a call that does not fit in the sender's record fails in every run, and the next is delivered", async () => {
  const codes: string[] = [];
  const Worker = workerKind(async ({ send }) => {
    await send(Ledger, 'main', add('x'.repeat(200_000))).catch((error: TroupeError) =>
      codes.push(error.code),
    );
    await send(Ledger, 'main', add(1));
  });
  const world = new KernelWorld(2 ** 20).withKinds(BASE_KINDS);
  const { clock } = world;
  const definitions = [Worker, Ledger];
  const host = await world.host('h1', { definitions });
  const api = world.client();
  const metadata = { name: 'a' };
  const spec = { text: 'x'.repeat(900_000) };
  await clock.until(api.create({ apiVersion: Worker.kind.apiVersion, kind: 'Worker', metadata, spec }));
  await clock.until(api.actor(Worker, 'a').send({ type: 'start' }));
  await clock.advance(1_000);
  host.crash();
  await world.host('h2', { definitions });
  await clock.advance(10_000);
  const { status } = await clock.until(api.actor(Ledger, 'main').get());
  expect([codes, status.context.items.a]).toEqual([['TOO_LARGE', 'TOO_LARGE'], [1]]);
});

test('an effect can still send after its state was left or its object deleted', async () => {
  const gates: (() => void)[] = [];
  const Worker = workerKind(async ({ send }) => {
    await new Promise<void>((open) => gates.push(open));
    await send(Ledger, 'main', add('late'));
  });
  const { world, run, api, items } = await started(Worker);
  const worker = api.actor(Worker, 'a');
  await run(worker.send({ type: 'start' }));
  await run(worker.send({ type: 'start' }));
  gates[0]!();
  await world.clock.advance(1_000);
  await run(worker.delete());
  gates[1]!();
  await world.clock.advance(1_000);
  expect(await items()).toEqual(['late', 'late']);
});
