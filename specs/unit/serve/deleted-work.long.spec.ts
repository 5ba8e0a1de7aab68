// The work of an actor that is deleted or expires is kept for `retry`, or else left to an operator.
import { fail, named, sagaBank, Wallet } from '../../support/saga-bank.ts';

const RERUNS = { requestIds: { retention: '72h' } };
const debit = ({ call }: any) => call(Wallet, 'ada').debit(30);

describe('a handler whose actor goes away', () => {
  const starts = ['send', 'client', 'timer', 'actor'];
  const cells = starts.flatMap((start) => ['delete', 'forceDelete'].map((end) => [start, end]));
  test.each(cells.slice(0, -1))('is kept with its calls and its key: %s, %s', async (start, end) => {
    const bank = await sagaBank();
    const keys: string[] = [];
    bank.code.note = ({ timers }) => timers.set('t', 0).pay();
    bank.code.order = ({ call }) => call(bank.Saga, 'a').pay();
    bank.code.pay = async (scope) => {
      await debit(scope);
      if (keys.push(scope.key) === 1) await new Promise(() => {});
    };
    if (start === 'client') await bank.ask('pay', { withinMs: 200 });
    else await (start === 'actor' ? bank.send('order', 'b') : bank.send(start === 'timer' ? 'note' : 'pay'));
    await bank.run(bank.actor()[end]());
    await expect(bank.run(bank.actor().get())).rejects.toThrow('not found');
    expect((await bank.failures()).filter(({ name }) => name === 'pay')).toMatchObject([
      { calls: [named('debit')] },
    ]);
    await bank.retry();
    expect([await bank.entries(), await bank.failures(), keys]).toEqual([[-30], [], [keys[0], keys[0]]]);
  });

  test.each([
    ...['delete', 'forceDelete'].flatMap((end) => ['hangs', 'throws'].map((how) => ['send', how, end])),
    ['send', 'throws', 'expiry'],
    ['actor', 'hangs', 'delete'],
    ['actor', 'throws', 'expiry'],
    ['webhook', 'throws', 'expiry'],
  ])('does not run on the state of a later actor: %s, %s, %s', async (start, how, end) => {
    const idle = ({ id }: any) => (id === 'a' ? '30s' : undefined);
    const bank = await sagaBank({ ...RERUNS, state: { cents: 0 }, expireAfter: { idle } });
    const seen: number[] = [];
    bank.code.note = ({ state }) => (state.cents = 30);
    bank.code.order = ({ call }) => call(bank.Saga, 'a').pay();
    bank.code.pay = async (scope) => {
      await debit(scope);
      if (seen.push(scope.state.cents) === 1) await (how === 'hangs' ? new Promise(() => {}) : fail());
    };
    await bank.ask('note');
    if (start === 'webhook') await bank.ask('pay', { requestId: 'r' });
    else await (start === 'actor' ? bank.send('order', 'b') : bank.send());
    await (end === 'expiry' ? bank.clock.advance(35_000) : bank.run(bank.actor()[end]()));
    if (start === 'webhook') expect((await bank.ask('pay', { requestId: 'r' })).code).toBe('CONFLICT');
    await bank.retry();
    expect(await bank.run(bank.actor().retry())).toMatchObject({ messages: 0, skipped: 1 });
    const failures = await bank.failures();
    expect([seen, failures.filter(({ needsReview }) => !needsReview)]).toEqual([[30], []]);
    expect(failures.find(({ name }) => name === 'pay')).toMatchObject({ calls: [named('debit')] });
    if (start !== 'send') return;
    await bank.ask('note');
    await bank.run(bank.client.redeliver((await bank.letters())[0].metadata.name));
    expect([seen, await bank.entries(), await bank.failures()]).toEqual([[30, 30], [-30], []]);
  });

  test.each(['send', 'actor', 'webhook'].flatMap((start) => [0, 50].map((cents) => [start, cents] as const)))(
    'continues from the initial state only if a later actor still has that: %s, %d cents',
    async (start, cents) => {
      const bank = await sagaBank({ ...RERUNS, state: { cents: 0, at: new Date(0) } });
      const seen: number[] = [];
      bank.code.note = ({ state }) => (state.cents = cents);
      bank.code.order = ({ call }) => call(bank.Saga, 'a').pay();
      bank.code.pay = (scope) => debit(scope).then(() => seen.push(scope.state.cents) === 1 && fail());
      const webhook = () => bank.ask('pay', { requestId: 'r' });
      await (start === 'webhook' ? webhook() : start === 'actor' ? bank.send('order', 'b') : bank.send());
      await bank.run(bank.actor().delete());
      await bank.ask('note');
      await (start === 'webhook' ? webhook() : bank.retry());
      const reviews = new Set((await bank.failures()).map(({ needsReview }) => needsReview));
      expect([seen, [...reviews]]).toEqual(cents ? [[0], [true]] : [[0, 0], []]);
      expect(await bank.entries()).toEqual([-30]);
    },
  );

  test('finishes in one retry with the other work that has started from the initial state', async () => {
    const bank = await sagaBank({ state: { paid: 0 } });
    bank.code.pay = (scope) => debit(scope).then(fail);
    for (const _ of [1, 2, 3]) await bank.send();
    await bank.run(bank.actor().delete());
    bank.code.pay = (scope) => debit(scope).then(() => ++scope.state.paid);
    await bank.run(bank.client.redeliver((await bank.letters())[0].metadata.name));
    await bank.retry();
    expect([await bank.entries(), await bank.failures()]).toEqual([[-30, -30, -30], []]);
  });

  test.each(['delete', 'forceDelete'])('needs the state that an edit gave it: %s', async (end) => {
    const bank = await sagaBank({ state: { cents: 0 } });
    bank.code.pay = async ({ state, call }) => {
      if (state.cents === 0) await bank.clock.sleep(20_000);
      await call(Wallet, 'ada', { key: 'debit' }).debit(state.cents);
      await new Promise(() => {});
    };
    await bank.send();
    await bank.run(bank.actor().edit({ context: { state: { cents: 30 } } }));
    await bank.clock.advance(20_000);
    await bank.run(bank.actor()[end]());
    await bank.retry();
    expect([await bank.entries(), await bank.failures()]).toMatchObject([[-30], [{ needsReview: true }]]);
  });

  test('before any call is cancelled by a deletion', async () => {
    const bank = await sagaBank({ state: { at: new Date(0) } });
    bank.code.pay = () => new Promise(() => {});
    await bank.send();
    await bank.run(bank.actor().delete());
    bank.code.pay = debit;
    await bank.retry();
    expect([await bank.entries(), await bank.failures()]).toMatchObject([[], [{ needsReview: true }]]);
  });

  test.each(['catches', 'throws'])('is listed without any call, if its caller %s', async (caller) => {
    const bank = await sagaBank();
    const onError = caller === 'throws' ? fail : () => {};
    bank.code.order = ({ call }) => call(bank.Saga, 'b').pay().catch(onError);
    bank.code.pay = () => new Promise(() => {});
    await bank.send('order');
    await bank.run(bank.actor('b').delete());
    const entry = expect.objectContaining({ name: 'pay', reason: 'PartlyApplied' });
    expect(await bank.failures()).toContainEqual(entry);
    bank.code.pay = debit;
    await bank.retry();
    expect([await bank.entries(), await bank.failures()]).toEqual(
      caller === 'throws' ? [[-30], []] : [[], [entry]],
    );
  });

  test.each([
    ['no call', () => {}, undefined],
    ['a debit', debit, true],
  ])('tells a retried caller whether it has applied anything: %s', async (_, work, applied) => {
    const bank = await sagaBank({ state: { cents: 0 } });
    const errors: unknown[] = [];
    bank.code.note = ({ state }) => (state.cents = 30);
    bank.code.order = ({ call }) => call(bank.Saga, 'a').pay();
    bank.code.pay = async (scope) => {
      await work(scope);
      await fail();
    };
    await bank.ask('note');
    await bank.send('order', 'b');
    await bank.run(bank.actor().delete());
    bank.code.order = ({ call }) =>
      call(bank.Saga, 'a')
        .pay()
        .catch(({ code, details }: any) => errors.push([code, details.applied]));
    await bank.retry();
    expect(errors).toEqual([['CONFLICT', applied]]);
  });

  test('gets the outcome of a call that was on its way', async () => {
    const bank = await sagaBank();
    const results: unknown[] = [];
    bank.code.pay = (scope) =>
      bank.clock
        .sleep(10_000)
        .then(() => debit(scope))
        .then(() => 'paid');
    bank.code.order = async ({ call }) => results.push(await call(bank.Saga, 'b').pay());
    await bank.send('order');
    await bank.run(bank.actor().delete());
    await bank.clock.advance(6_000);
    results.length = 0;
    await bank.retry();
    expect([await bank.entries(), await bank.failures(), results]).toEqual([[-30], [], ['paid']]);
  });

  test.each([
    ['erase', undefined, []],
    ['edit', { state: 'idle' }, [{ reason: 'PartlyApplied', calls: [named('debit')] }]],
  ])('%s ends it', async (verb, body, listed) => {
    const bank = await sagaBank();
    bank.code.pay = (scope) => debit(scope).then(() => new Promise(() => {}));
    await bank.send();
    await bank.run(bank.actor()[verb](body));
    expect(await bank.failures()).toMatchObject(listed);
  });
});
