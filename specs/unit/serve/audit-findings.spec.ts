// The smallest forms of faults that need several features at once. The audit's seeds change, and these do not.
import { assign, createMachine, fromPromise } from 'xstate';
import { CREATE } from '../../../actors/runtime/index.ts';
import { defineHandlers, defineKind, serve } from '../../../library/actors/index.ts';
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
