// What a client gets from a user's actor: declared replies, refusals, and the order of events that it does not await.
import { createMachine } from 'xstate';
import { defineKind } from '../../../../index.ts';
import { seededRandom } from '../../../../messaging/memory/index.ts';
import { add, Ledger } from '../../../support/ledger.ts';
import { startKinds } from '../../../support/user-kinds.ts';

test('ask resolves to the declared reply, and to the object where there is none', async () => {
  const { run, api } = await startKinds(Ledger);
  const ledger = api.actor(Ledger, 'main');
  expect((await run(ledger.ask(add('x')))) satisfies { position: number }).toEqual({ position: 1 });
  const { resourceVersion } = (await run(ledger.get())).metadata;
  expect((await run(ledger.ask({ type: 'count', from: 'a' }))) satisfies number).toBe(1);
  expect((await run(ledger.get())).metadata.resourceVersion).toBe(resourceVersion);
  expect((await run(ledger.ask({ type: 'close' }))).status.phase).toBe('closed');
  await expect(run(ledger.ask(add('y')))).rejects.toMatchObject({ code: 'CONFLICT' });
  const replies = { add: 1 } as never;
  expect(() => defineKind({ kind: 'Bad', machine: createMachine({}), replies })).toThrow('replies must');
});

test('a duplicate gets the first reply after the state has changed', async () => {
  const { run, api } = await startKinds(Ledger);
  const ledger = api.actor(Ledger, 'main');
  await run(ledger.ask(add('x'), { requestId: 'one' }));
  await run(ledger.ask(add('y')));
  expect(await run(ledger.ask(add('x'), { requestId: 'one' }))).toEqual({ position: 1 });
});

test('refuse() gives the sender its reason and stores nothing', async () => {
  const { run, api } = await startKinds(Ledger);
  const ledger = api.actor(Ledger, 'main');
  await run(ledger.send(add('x')));
  await expect(run(ledger.send({ type: 'veto', reason: 'no funds' }))).rejects.toMatchObject({
    code: 'CONFLICT',
    message: 'no funds',
    details: { refused: true },
  });
  expect((await run(ledger.get())).status.phase).toBe('open');
});

test.each([1, 2])(
  'unawaited events keep their order when messages are lost and delayed, seed %d',
  async (seed) => {
    const { world, run, api } = await startKinds(Ledger);
    await world.host('h2');
    const random = seededRandom(seed);
    world.network.faults = {
      onMessage(_from, _to, subject) {
        if (!/\.api\.|\.mail\.|^_INBOX/.test(subject)) return 'deliver';
        return random.next() < 0.02 ? 'drop' : { delayMs: random.below(20), copies: 1 + random.below(2) };
      },
    };
    const ledger = api.actor(Ledger, 'main');
    const items = Array.from({ length: 150 }, (_, index) => index);
    // Every tenth event changes nothing, and must not block the next.
    const events = items.map((item) => (item % 10 === 0 ? ({ type: 'open' } as const) : add(item)));
    await run(Promise.all(events.map((event) => ledger.send(event))));
    expect((await run(ledger.get())).status.context.items.a).toEqual(items.filter((item) => item % 10 > 0));
  },
);

test('unawaited events are pipelined', async () => {
  const { world, api } = await startKinds(Ledger);
  world.network.faults = { onMessage: (from) => (from === 'client' ? { delayMs: 100 } : 'deliver') };
  const startedAt = world.clock.now();
  const sent = Array.from({ length: 60 }, (_, item) => api.actor(Ledger, 'main').send(add(item)));
  await world.clock.until(Promise.all(sent));
  // Virtual time: one trip for the first event and one for all the others.
  expect(world.clock.now() - startedAt).toBeLessThan(300);
});
