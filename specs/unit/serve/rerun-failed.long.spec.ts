// A repeat after an exception runs again, and applies nothing twice.
import { assign, createMachine } from 'xstate';
import { clientOf } from '../../../client/index.ts';
import { defineKind } from '../../../library/actors/index.ts';
import { fail, sagaBank, Wallet } from '../../support/saga-bank.ts';

const RERUNS = { requestIds: { retention: '72h' } };
const debit = ({ call }: any) => call(Wallet, 'ada').debit(30);

describe('rerunFailed', () => {
  const how = { requestId: 'evt_1' };

  test.each(['answered', 'left', 'deleted', 'crashed', 'retried'])(
    'applies a handler once: %s',
    async (between) => {
      const bank = await sagaBank(RERUNS);
      const keys: string[] = [];
      bank.code.pay = async (scope) => {
        await debit(scope);
        await bank.clock.sleep(1_000);
        return keys.push(scope.key) < 3 ? fail() : 'paid';
      };
      expect((await bank.ask('pay', how)).details).not.toHaveProperty('run');
      await bank.ask('pay', { ...how, ...(['left', 'retried'].includes(between) && { withinMs: 200 }) });
      if (between === 'deleted') await bank.run(bank.actor().delete());
      if (between === 'crashed') await bank.run(bank.start(bank.kinds).then(bank.kill));
      if (between === 'retried') await bank.retry();
      const repeat = () =>
        bank.Saga.of(bank.client, 'a')
          .pay(undefined, how)
          .catch(({ code }: any) => code);
      const answers = [...(await bank.run(Promise.all([repeat(), repeat()]))), await bank.run(repeat())];
      expect(answers).toEqual(Array(3).fill('paid'));
      expect([await bank.entries(), await bank.failures(), keys]).toEqual([
        [-30],
        [],
        Array(3).fill(keys[0]),
      ]);
    },
  );

  test.each([
    [RERUNS, fail, [-30]],
    [RERUNS, ({ refuse }: any) => refuse('no'), []],
    [{ requestIds: { rerunFailed: false } }, fail, []],
  ])(
    'runs a mutation again only after an exception, unless that is turned off: %#',
    async (options, first, entries) => {
      const bank = await sagaBank(options);
      bank.code.note = first;
      await bank.ask('note', how);
      bank.code.note = ({ send }) => debit({ call: send });
      for (const _ of [1, 2]) await bank.ask('note', how);
      expect(await bank.entries()).toEqual(entries);
    },
  );

  test.each([
    ['pay', 'busy', 'returns'],
    ['pay', 'crash', 'returns'],
    ['pay', 'calls', 'returns'],
    ['note', 'busy', 'returns'],
    ['note', 'busy', 'refuses'],
  ] as const)('lists %s until a repeat is accepted: %s, then it %s', async (type, why, end) => {
    const bank = await sagaBank(RERUNS);
    const left = new AbortController();
    const leave = () => [left.abort(), fail()];
    bank.code[type] = why === 'calls' ? (scope) => debit(scope).then(leave) : leave;
    await bank.ask(type, { ...how, signal: left.signal });
    bank.code[type] = ({ send, refuse }) => (end === 'refuses' ? refuse('no') : debit({ call: send }));
    bank.code.order = () => bank.clock.sleep(40_000);
    await bank.send('order');
    expect(await bank.ask(type, { ...how, withinMs: 500 })).toBeInstanceOf(Error);
    if (why === 'crash') await bank.run(bank.start(bank.kinds).then(bank.kill));
    await bank.clock.advance(60_000);
    await bank.retry();
    expect(await bank.failures()).toMatchObject([{ name: type, needsReview: true }]);
    await bank.ask(type, how);
    expect([await bank.entries(), await bank.failures()]).toEqual([end === 'refuses' ? [] : [-30], []]);
  });

  test('a repeat that waits behind another call gets the outcome of its own run', async () => {
    const bank = await sagaBank(RERUNS);
    const end = jest.fn(() => 'paid').mockImplementationOnce(fail);
    bank.code.order = () => bank.clock.sleep(500);
    bank.code.pay = () => bank.clock.sleep(500).then(end);
    const saga = bank.Saga.of(bank.client, 'a');
    const pay = () => saga.pay(undefined, how).catch(({ code }: any) => code);
    const [, first, , repeat] = await bank.run(Promise.all([saga.order(), pay(), saga.order(), pay()]));
    expect([first, repeat, end.mock.calls.length]).toEqual(['STEP_FAILED', 'paid', 2]);
  });

  test.each(['pay', 'note'])('a delayed copy of an answered repeat does not run %s', async (type) => {
    const bank = await sagaBank(RERUNS);
    bank.code.pay = () => bank.clock.sleep(500).then(fail);
    bank.code.note = fail;
    await bank.ask(type, how);
    const worlds = ['one', 'two'].map(bank.world);
    const spies = worlds.map(({ bus }) => jest.spyOn(bus, 'request'));
    const repeats = worlds.map((world) =>
      bank.Saga.of(clientOf({ ...world, cluster: 'dev' }), 'a')
        [type](undefined, how)
        .catch(({ code }: any) => code),
    );
    expect(await bank.run(Promise.all(repeats))).toEqual(['STEP_FAILED', 'STEP_FAILED']);
    bank.code.pay = bank.code.note = ({ send }) => debit({ call: send });
    for (const copy of spies.flatMap(({ mock }) => mock.calls))
      await bank.run(worlds[0]!.bus.request(...copy));
    expect([await bank.entries(), await bank.failures()]).toEqual([[], []]);
  });

  test('applies the event of a machine once', async () => {
    const amount = jest.fn(() => 1).mockImplementationOnce(fail);
    const add = { actions: assign(({ context }: any) => ({ sum: context.sum + amount() })) };
    const Sum: any = defineKind({
      kind: 'Sum',
      machine: createMachine({ context: { sum: 0 }, on: { add } } as any),
      ...RERUNS,
    });
    const { client, run } = await sagaBank({}, [Sum]);
    const ask = () => run<any>(client.actor(Sum, 'a').ask({ type: 'add' } as never, how));
    await expect(ask()).rejects.toThrow('the bank is down');
    for (const _ of [1, 2]) expect((await ask()).status.context.sum).toBe(1);
  });
});

describe.each([false, true])('a repeat after two retries, with rerunFailed: %s', (rerunFailed) => {
  const ENDS = { returns: () => 'paid', refuses: ({ refuse }: any) => refuse('no'), throws: fail };
  const ends = ['returns', 'refuses', 'throws'] as const;
  test.each((['pay', 'note'] as const).flatMap((type) => ends.map((end) => [type, end] as const)))(
    'gets the final outcome if %s %s',
    async (type, end) => {
      const bank = await sagaBank({ requestIds: { retention: '72h', rerunFailed } });
      const left = new AbortController();
      bank.code[type] = () => [left.abort(), fail()];
      await bank.ask(type, { requestId: 'r', signal: left.signal });
      await bank.retry();
      bank.code[type] = ENDS[end];
      await bank.retry();
      let reruns = 0;
      bank.code[type] = () => `rerun ${++reruns}`;
      const expected = {
        returns: 'paid',
        refuses: 'CONFLICT',
        throws: rerunFailed ? 'rerun 1' : 'STEP_FAILED',
      };
      for (const _ of [1, 2]) {
        const answer = await bank.ask(type, { requestId: 'r' });
        expect(answer.code ?? answer).toBe(expected[end]);
      }
      expect(await bank.failures()).toEqual([]);
    },
  );
});
