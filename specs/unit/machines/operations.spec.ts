// An operator pauses, resumes, edits and force-deletes an actor, with and without a replica.
import { assign, fromPromise, sendTo, setup } from 'xstate';
import { actorOf, defer, defineKind } from '../../../index.ts';
import { MachineHost } from '../../support/machine-host.ts';
import { recordAt } from '../../support/user-kinds.ts';

async function start() {
  const charges: { cents: number; signal: AbortSignal; resolve(receipt: string): void }[] = [];
  const charge = fromPromise<string, number>(
    ({ input: cents, signal }) => new Promise((resolve) => charges.push({ cents, signal, resolve })),
  );
  const machine = setup({
    types: {} as {
      context: { cents: number; log: string[] };
      events: { type: 'pay' | 'add' } | { type: 'forward'; to: string };
    },
    actors: { charge },
  }).createMachine({
    context: { cents: 5, log: [] },
    initial: 'held',
    on: {
      add: { actions: assign({ cents: ({ context }) => context.cents + 1 }) },
      forward: {
        actions: sendTo(({ event }) => actorOf<any>('bookings.actors.troupe.dev', event.to), { type: 'add' }),
      },
    },
    states: {
      held: { on: { pay: 'paying' }, after: { 600000: 'expired' } },
      paying: {
        invoke: {
          src: 'charge',
          input: ({ context }) => context.cents,
          onDone: { target: 'paid', actions: assign({ log: ({ event }) => [event.output] }) },
        },
        after: { 20000: 'expired' },
      },
      paid: { on: { add: { actions: defer() } } },
      expired: { after: { 1000: 'archived' } },
      archived: { type: 'final' },
    },
  });
  const Booking = defineKind({ kind: 'Booking', machine });
  const host = await MachineHost.start(Booking);
  const warnings: string[] = [];
  const api = host.world.client('operator', (warning) => warnings.push(warning));
  const booking = api.actor(Booking, 'b');
  await host.run(booking.send({ type: 'add' }));
  const status = async (): Promise<any> => (await host.run(booking.get())).status;
  const causes = async () => {
    const { changes } = await host.run(api.history('bookings', 'b'));
    return changes.map(({ cause }) => [cause.name ?? cause.type, cause.user].filter(Boolean).join(' by '));
  };
  return { host, charges, Booking, booking, status, causes, warnings };
}

const failureOf = (work: Promise<unknown>): Promise<any> => work.catch((error) => error);

test('the result, the timer and the messages of a paused actor wait, and are applied once in order', async () => {
  const { host, charges, Booking, booking, status, causes } = await start();
  await host.run(booking.send({ type: 'pay' }));
  expect(((await host.run(booking.pause())).status as any).conditions).toMatchObject([
    { type: 'Paused', status: 'True', message: 'paused by admin; "troupe actor resume" continues it' },
  ]);
  charges[0]!.resolve('r1');
  await host.run(host.api.actor(Booking, 'other').send({ type: 'forward', to: 'b' }));
  const refused = await host.run(failureOf(booking.send({ type: 'add' })));
  expect(refused).toMatchObject({ code: 'UNAVAILABLE', message: expect.stringContaining('"b" is paused') });
  const retried = booking.send({ type: 'add' });
  await host.clock.advance(2_000);
  expect(await status()).toMatchObject({ phase: 'paying', context: { cents: 6, log: [] } });
  await host.run(booking.resume());
  expect((await status()).phase).toBe('paid');
  expect(await host.run(retried)).toBe(true);
  await host.clock.advance(6_000);
  // That state defers both events, until an edit leaves it.
  await host.run(booking.edit({ state: 'held' }));
  expect(await status()).toEqual({ phase: 'held', context: { cents: 8, log: ['r1'] } });
  expect(charges.map(({ cents }) => cents)).toEqual([6]);
  expect((await causes()).slice(2, 4)).toEqual(['actor.pause by admin', 'actor.resume by admin']);
});

test('an actor that is paused and edited without a replica starts nothing until it is resumed', async () => {
  const { host, charges, booking, status, causes, warnings } = await start();
  await host.run(host.service.stop());
  await host.run(booking.pause());
  const edited = await host.run(booking.edit({ state: 'paying', context: { cents: 70 } }));
  expect(edited).toMatchObject({ state: 'paying', context: { cents: 70, log: [] } });
  expect(warnings).toEqual(['the edit was not checked against the machine: no replica is running']);
  await host.serve();
  await host.clock.advance(30_000);
  expect(charges).toEqual([]);
  await host.run(booking.resume());
  expect(await status()).toEqual({ phase: 'paying', context: { cents: 70, log: [] } });
  expect(charges.map(({ cents }) => cents)).toEqual([70]);
  expect((await causes()).slice(1, 4)).toEqual(
    ['pause', 'edit', 'resume'].map((one) => `actor.${one} by admin`),
  );
  await host.run(booking.pause());
  await host.crash();
  await host.clock.advance(30_000);
  expect(charges).toHaveLength(1);
  await host.run(booking.resume());
  expect((await status()).phase).toBe('expired');
});

test('an edit stops the work of the former state and starts that of the new one, or is refused', async () => {
  const { host, charges, booking, status } = await start();
  await host.run(booking.send({ type: 'pay' }));
  // @ts-expect-error: the machine has no such state.
  expect(await host.run(failureOf(booking.edit({ state: 'payed' })))).toMatchObject({
    code: 'INVALID',
    message: 'the actor could not continue after this edit: the machine has no state "payed"',
  });
  const { revision } = await host.run(booking.edit({ state: 'paid' }, { dryRun: true }));
  await host.run(booking.edit({ context: { cents: null }, revision }));
  expect(await status()).toEqual({ phase: 'paying', context: { cents: 5, log: [] } });
  expect(charges.map(({ signal }) => signal.aborted)).toEqual([false]);
  expect((await host.run(failureOf(booking.edit({ state: 'paid', revision })))).code).toBe('CONFLICT');
  await host.run(booking.edit({ state: 'held' }));
  expect(charges.map(({ signal }) => signal.aborted)).toEqual([true]);
  await host.run(booking.edit({ state: 'expired' }));
  await host.clock.advance(30_000);
  expect((await status()).phase).toBe('archived');
  await host.run(booking.edit({ state: 'held' }));
  expect((await host.run(booking.ask({ type: 'pay' }))).status.phase).toBe('paying');
});

test('a pause wins against an actor that commits without a break', async () => {
  const { host, booking, Booking, status } = await start();
  host.world.network.faults = {
    onWrite: (client, _bucket, key) => (key.endsWith('.b') ? { delayMs: client === 'h1' ? 50 : 5 } : 'ok'),
  };
  let sent = 0;
  let isSending = true;
  const sender = (async () => {
    for (; isSending; sent += 1) await host.api.actor(Booking, 'b').send({ type: 'add' });
  })();
  await host.clock.advance(50);
  await host.run(booking.pause());
  isSending = false;
  await host.run(booking.resume());
  await host.run(sender);
  expect((await status()).context.cents).toBe(6 + sent);
});

test('the receivers of a force-deleted actor forget it, and its outbox stops', async () => {
  const { host, booking, Booking, warnings } = await start();
  const [near, far] = [host.api.actor(Booking, 'near'), host.api.actor(Booking, 'far')];
  await host.run(far.apply({}).then(() => far.pause()));
  await host.run(booking.send({ type: 'forward', to: 'far' }));
  await host.run(booking.send({ type: 'forward', to: 'near' }));
  const outcomes = async () =>
    (await recordAt(host.world, `${Booking.kind.plural}.default.near`))!.actor.outcomes!;
  expect((await outcomes()).current).toHaveProperty('delivery');
  await host.run(booking.forceDelete());
  expect(warnings).toEqual(['undelivered messages in the outbox are dropped: 1']);
  await host.run(far.resume());
  await host.clock.advance(10_000);
  expect((await outcomes()).current).toHaveProperty('release');
  const cents = async (one: typeof near) => (await host.run(one.get())).status.context.cents;
  expect([await cents(near), await cents(far)]).toEqual([6, 5]);
});

test('a forced deletion needs no replica, and neither it nor an earlier request is applied again', async () => {
  const { host, charges, booking, Booking, status, causes, warnings } = await start();
  await host.run(booking.patch({ metadata: { finalizers: ['example.dev/keep'] } }));
  await host.run(booking.send({ type: 'pay' }, { requestId: 'pay' }));
  await host.run(host.service.stop());
  const id = { plural: Booking.kind.plural, namespace: 'default', name: 'b' };
  const remove = () => host.run(host.api.raw.ask('forcedelete', id, { options: { requestId: 'remove' } }));
  expect((await remove()).warnings).toEqual(['finalizers are skipped: example.dev/keep']);
  expect((await causes()).at(-1)).toBe('force by admin');
  expect((await host.run(failureOf(booking.pause()))).code).toBe('NOT_FOUND');
  await host.serve();
  await host.run(booking.send({ type: 'pay' }, { requestId: 'pay' }));
  await host.run(booking.send({ type: 'add' }));
  await remove();
  expect((await status()).phase).toBe('held');
  await host.run(booking.send({ type: 'pay' }));
  await host.run(booking.forceDelete());
  expect(charges.map(({ signal }) => signal.aborted)).toEqual([true, true]);
  expect(warnings).toEqual([]);
});

test.each([
  ['a deploy has added', []],
  ['was there before the handover', ['mail']],
])('resume runs an entry effect that %s, once', async (_, entry) => {
  const mail = jest.fn(async () => {});
  const kindWith = (entry: string[]): any => {
    const machine = setup({}).createMachine({ initial: 'held', states: { held: { entry } } } as any);
    return defineKind({ kind: 'Thing', machine, effects: entry.length > 0 ? { mail } : {} } as any);
  };
  const host = await MachineHost.start(kindWith(entry));
  const thing: any = host.api.actor(kindWith(entry), 'a');
  await host.run(thing.apply({}));
  await host.run(host.service.stop());
  await host.serve([kindWith(['mail'])]);
  for (let round = 0; round < 2; round += 1) {
    mail.mockClear();
    await host.run(thing.pause());
    await host.run(thing.resume());
    await host.clock.advance(2_000);
    expect(mail).toHaveBeenCalledTimes(1);
  }
});
