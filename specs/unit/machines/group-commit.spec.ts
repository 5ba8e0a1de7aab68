// Events that wait for a user's actor share one commit, and each still gets its own outcome.
import { assign, emit, setup } from 'xstate';
import { defineKind } from '../../../index.ts';
import type { WriteFate } from '../../../messaging/memory/faults.ts';
import { add, Ledger } from '../../support/ledger.ts';
import { recordAt, startKinds } from '../../support/user-kinds.ts';

const LEDGER_KEY = `${Ledger.kind.plural}.default.main`;
const range = (length: number) => Array.from({ length }, (_, index) => index);

/** A cluster whose writes to users' actors take 10 ms, so that events queue up. `fateOf` gets the write's number. */
async function start(definition: any, fateOf = (_write: number): WriteFate | undefined => undefined) {
  const started = await startKinds(definition);
  const actor = started.api.actor<any, any, any>(definition, 'main');
  await started.run(actor.apply({}));
  const counts = { writes: 0 };
  started.world.network.faults = {
    onWrite(_client, _bucket, key) {
      if (!key.endsWith('.main')) return 'ok';
      counts.writes += 1;
      return fateOf(counts.writes) ?? { delayMs: 10 };
    },
  };
  const callers = (count: number) =>
    range(count).map((index) => started.world.client(`c${index}`).actor<any, any, any>(definition, 'main'));
  return { ...started, actor, counts, callers };
}

test('640 pipelined events of one client take at most 25 writes, and keep their order', async () => {
  const { run, actor, counts } = await start(Ledger);
  expect(await run(Promise.all(range(640).map((item) => actor.send(add(item)))))).toEqual(
    range(640).map(() => true),
  );
  expect((await run(actor.get())).status.context.items.a).toEqual(range(640));
  expect(counts.writes).toBeLessThanOrEqual(25);
});

test('200 callers get their own declared replies and refusals from two writes', async () => {
  const { run, counts, callers } = await start(Ledger);
  const eventOf = (index: number) =>
    index % 10 === 5
      ? { type: 'veto', reason: `no ${index}` }
      : index % 10 === 7
        ? { type: 'count', from: 'a' }
        : add(index);
  const replies = await run(
    Promise.all(callers(200).map((one, index) => one.ask(eventOf(index)).catch(({ message }) => message))),
  );
  let position = 0;
  const expected = range(200).map((index) => {
    const { type } = eventOf(index);
    return type === 'veto' ? `no ${index}` : type === 'count' ? position : { position: ++position };
  });
  expect(replies).toEqual(expected);
  expect(counts.writes).toBe(2);
});

test('a duplicate gets its own reply or refusal, also from the next owner', async () => {
  const { run, counts, callers, service, serve } = await start(Ledger);
  const askAll = () =>
    Promise.all(
      callers(50).map((one, index) =>
        one
          .ask(index === 20 ? { type: 'veto', reason: 'no' } : add(index), { requestId: `id-${index}` })
          .catch(({ message }) => message),
      ),
    );
  const first = await run(askAll());
  await run(service.stop());
  await serve('s2');
  expect(await run(askAll())).toEqual(first);
  expect(first.slice(19, 22)).toEqual([{ position: 20 }, 'no', { position: 21 }]);
  expect(counts.writes).toBe(1);
});

const actions: string[] = [];
const Gate = defineKind({
  kind: 'Gate',
  machine: setup({}).createMachine({
    context: { count: 0 },
    initial: 'shut',
    on: {
      tick: {
        actions: [
          assign({ count: ({ context }) => context.count + 1 }),
          ({ context }) => void actions.push(`tick ${context.count}`),
        ],
      },
      ring: { actions: emit({ type: 'rang' }) },
    },
    states: { shut: { on: { toggle: 'open' } }, open: { on: { toggle: 'shut' } } },
  }),
});

test('actions run in order, and only after the commit', async () => {
  let ranBeforeCommit = -1;
  actions.length = 0;
  const { run, callers } = await start(Gate, (write) => {
    if (write === 1) ranBeforeCommit = actions.length;
    return undefined;
  });
  await run(Promise.all(callers(20).map((one) => one.send({ type: 'tick' }))));
  expect(ranBeforeCommit).toBe(0);
  expect(actions).toEqual(range(20).map((index) => `tick ${index + 1}`));
});

test('each change of state and each emitted fact has its own revision', async () => {
  const { world, run, counts, callers } = await start(Gate);
  const facts = world.facts();
  const types = range(30).map((index) => ['tick', 'toggle', 'ring'][index % 3]);
  await run(Promise.all(callers(30).map((one, index) => one.send({ type: types[index] }))));
  expect(facts.filter((fact) => fact.endsWith('.transitioned'))).toHaveLength(10);
  expect(facts.filter((fact) => fact.endsWith('.rang'))).toHaveLength(10);
  expect(counts.writes).toBe(20);
});

test('a reply that is the object has its own resourceVersion', async () => {
  const { run, callers } = await start(Gate);
  const objects = await run(Promise.all(callers(20).map((one) => one.ask({ type: 'tick' }))));
  expect(objects.map(({ status }: any) => status.context.count)).toEqual(range(20).map((index) => index + 1));
  expect(new Set(objects.map(({ metadata }: any) => metadata.resourceVersion)).size).toBe(20);
});

test('history counts the events of a commit, and the next commit drops their replies', async () => {
  const { world, run, api, actor, callers } = await start(Ledger);
  await run(Promise.all(callers(10).map((one, index) => one.ask(add(index)))));
  expect((await run(api.history('ledgers', 'default/main'))).changes.at(-1)!.cause).toMatchObject({
    name: 'add',
    others: 9,
  });
  await run(actor.send(add('last')));
  const { actor: state } = (await recordAt(world, LEDGER_KEY))!;
  expect(state.outcomes!.current).not.toHaveProperty('others');
});
