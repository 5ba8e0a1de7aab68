// The smallest forms of faults that need several features at once. The audit's seeds change, and these do not.
import { assign, createMachine, fromPromise } from 'xstate';
import { CREATE } from '../../../actors/runtime/index.ts';
import { defineHandlers, defineKind, serve } from '../../../library/actors/index.ts';
import { encode } from '../../../messaging/envelope.ts';
import { meteredService } from '../../support/growth/service.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

test('retry of a failed machine makes the scheduled run that was due meanwhile', async () => {
  const work = jest.fn(async () => {}).mockRejectedValueOnce(new Error('no tariff'));
  const Plan: any = defineKind({
    kind: 'Plan',
    schedules: { bill: { cron: '0 * * * *', event: { type: 'bill' } } },
    machine: createMachine({
      context: { hours: [] },
      invoke: { src: fromPromise(() => work()) },
      on: {
        start: {},
        bill: {
          actions: assign(({ context, event }: any) => ({
            hours: [...context.hours, new Date(event.dueAt).getUTCHours()],
          })),
        },
      },
    } as any),
  } as any);
  await using app = await serve({ kinds: [Plan], time: 'virtual', logger });
  const plan: any = app.actor(Plan, 'a');
  await plan.apply({});
  await app.advance('150m');
  await plan.retry();
  await app.advance('1h');
  expect((await plan.get()).status.context.hours).toEqual([1, 3]);
});

test('a read shows an edit of handlers while no replica runs their kind', async () => {
  const kindOf = (kind: string) =>
    defineHandlers({ kind, state: { cents: 0, name: 'ada' }, mutations: { open() {} } });
  const Wallet = kindOf('Wallet');
  const { client, run, start, stop } = meteredService();
  await run(start([Wallet]));
  await run(Wallet.of(client, 'a').open());
  await run(start([kindOf('Other')]).then(stop));
  await run(client.actor(Wallet, 'a').edit({ context: { state: { cents: 5 } } }));
  expect((await run(client.actor(Wallet, 'a').get())).status.state).toEqual({ cents: 5, name: 'ada' });
});

test.each(['retry', 'repeat'])(
  "a former owner's late copy of a dead letter is not stored after a %s",
  async (end) => {
    let isFixed = false;
    const Wallet = defineHandlers({
      kind: 'Wallet',
      state: {},
      handlers: {
        async pay(): Promise<void> {
          await clock.sleep(3_000);
          if (!isFixed) throw new Error('no bank');
        },
      },
    });
    const { client, clock, replicas, run, start } = meteredService();
    await run(start([Wallet]));
    const { router } = replicas[0]!.replica.source as any;
    const ask = jest.spyOn(router, 'ask');
    const pay = () =>
      run(
        Wallet.of(client, 'a')
          .pay(undefined, { requestId: 'p', withinMs: 100 })
          .catch(({ code }) => code),
      );
    expect(await pay()).toBe('TIMEOUT');
    isFixed = true;
    if (end === 'repeat') expect(await pay()).toBe('STEP_FAILED');
    else expect(await run(client.actor(Wallet, 'a').retry())).toMatchObject({ messages: 1 });
    await run(router.ask(...ask.mock.calls.find(([, event]: any) => event.type === CREATE)!));
    expect(await run(client.failures())).toEqual([]);
  },
);

test("an effect's result waits for room in a full mailbox", async () => {
  const { client, clock, run, start } = meteredService();
  const mail = jest.fn(() => clock.sleep(1).then(() => ({ type: 'mailed' })));
  const Letter: any = defineKind({
    kind: 'Letter',
    limits: { mailbox: 1 },
    effects: { mail },
    machine: createMachine({
      initial: 'mailing',
      states: { mailing: { entry: 'mail', on: { mailed: 'done' } }, done: {} },
    } as any),
  } as any);
  await run(start([Letter]));
  const letter: any = client.actor(Letter, 'a');
  const add = (ms: number) =>
    clock.sleep(ms).then(() => letter.patch({ metadata: { labels: { at: `${ms}` } } }));
  await run(letter.apply({}).then(() => Promise.all([0, 0.2, 0.4].map(add))));
  expect((await run<any>(letter.get())).status.phase).toBe('done');
  expect(mail).toHaveBeenCalledTimes(1);
});

test("a plain client's failed call is listed if the error does not reach the host that asks for it", async () => {
  const Wallet = defineHandlers({
    kind: 'Wallet',
    state: {},
    handlers: { pay: () => Promise.reject(new Error('no bank')) },
  });
  const Other = defineHandlers({ kind: 'Other', state: {}, mutations: { open() {} } });
  const { client, network, run, start, world } = meteredService();
  await run(start([Wallet]));
  await run(start([Other]));
  network.faults = {
    onMessage: (from, to, subject) =>
      from === 'r1' && to === 'r2' && subject.startsWith('_INBOX') ? 'drop' : 'deliver',
  };
  const { bus } = world('tool');
  const pay = (id: string) =>
    bus.request(`troupe.dev.api.ask.wallets.default.${id}`, encode({ type: 'pay' }), { timeoutMs: 60_000 });
  const replies = await run(Promise.all([...'abcdefgh'].map(pay)));
  network.faults = {};
  const unanswered = replies.filter(({ headers }) => headers['Nats-Service-Error-Code'] === '504');
  expect(await run(client.failures())).toMatchObject([{ messages: unanswered.length }]);
});
