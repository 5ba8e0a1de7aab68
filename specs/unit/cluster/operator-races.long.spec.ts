// An operator's bulk operations, edits and retries, while clients, handlers and timers act on the same actors.
import { TroupeError } from 'troupe/actors';
import { clientOf } from '../../../client/index.ts';
import { resultOf } from '../../support/bulk-result.ts';
import { start } from '../../support/operated-carts.ts';

const OPEN = { fieldSelector: 'status.state.step=open' };
const GOLD = { labelSelector: 'tier=gold' };

describe('a bulk operation', () => {
  const VERBS = ['send', 'edit', 'pause', 'resume', 'delete', 'forceDelete', 'erase', 'retry', 'cancel'];
  const CHANGES: Record<string, (order: any) => Promise<unknown>> = {
    label: (order) => order.patch({ metadata: { labels: null } }),
    state: (order) => order.edit({ state: 'new' }),
    cause: (order) => order.cancel(),
    uid: (order) => order.delete().then(() => order.send({ type: 'ship' })),
  };

  test.each(VERBS.flatMap((verb) => Object.keys(CHANGES).map((what) => [verb, what])))(
    '%s skips an actor whose %s changes while the request is under way',
    async (verb, what) => {
      const { run, api, Order, overtake, stored } = await start();
      const order = api.actor(Order, 'a');
      await run(order.send({ type: 'ship' }));
      await run(order.patch({ metadata: { labels: { tier: 'gold' } } }));
      const [{ cause }] = await run(api.failures(Order));
      const selector = {
        label: GOLD,
        state: { fieldSelector: 'state=shipping' },
        cause: { cause },
        uid: { all: true },
      }[what];
      overtake(new RegExp(`\\.api\\.${verb.toLowerCase()}\\.`), () => CHANGES[what]!(order));
      const body = { send: { type: 'ship' }, edit: { context: { note: 1 } } }[verb];
      expect(await run(api.actors(Order, selector)[verb](body))).toMatchObject({ actors: 1, skipped: 1 });
      const { context, isPaused } = (await stored('orders'))!.actor;
      expect([context, isPaused]).toEqual([{ note: 0 }, undefined]);
    },
  );

  test('does not create an actor that is deleted while its event is under way', async () => {
    const { run, api, Cart, cart, overtake, state } = await start();
    overtake(/\.api\.send\./, () => cart.delete());
    expect(await run(api.actors(Cart, { all: true }).send({ type: 'set' }))).toMatchObject({ skipped: 1 });
    expect(await state()).toBeUndefined();
  });

  test('keeps a dead letter as it is, if the receiver stops matching before its turn', async () => {
    const { run, api, Cart, send, code, state, letters } = await start();
    await send('bill');
    code.isBroken = false;
    await send('work', { ms: 8_000, step: 'paid' });
    expect(await run(api.actors(Cart, OPEN).retry())).toMatchObject({ skipped: 1 });
    expect(await letters()).toMatchObject([{ spec: { message: 'a bug' } }]);
    await run(api.actors(Cart, { all: true }).retry());
    expect(await state()).toMatchObject({ cents: 1 });
  });

  describe.each([
    ['delete', undefined],
    ['send', { type: 'set', input: { step: 'expired' } }],
  ])('%s', (verb, event) => {
    test.each(['work', 'set'])('waits for the running handler and an accepted "%s"', async (type) => {
      const { run, api, Cart, send, state } = await start();
      await send('work', { ms: 8_000 });
      await send(type, { ms: 1_000, step: 'paid' });
      expect(await run(api.actors(Cart, OPEN)[verb](event))).toMatchObject({ skipped: 1 });
      expect(await state()).toMatchObject({ step: 'paid' });
    });

    test.each(['send', 'ask'])('gets a turn although another %s always waits', async (how) => {
      const { run, api, clock, Cart, cart } = await start();
      const callAgain = () => {
        cart[how]({ type: 'work', input: { ms: 1_500 } }).catch(() => {});
        timer = clock.after(1_000, callAgain);
      };
      let timer = clock.after(0, callAgain);
      await clock.advance(12_000);
      expect(await run(api.actors(Cart, OPEN)[verb](event))).toMatchObject({ succeeded: 1 });
      timer.cancel();
    });

    test('stops waiting for a handler that is stuck', async () => {
      const { api, clock, Cart, send } = await start();
      await send('work', { ms: 1e9 });
      const result = await clock.until(api.actors(Cart, OPEN)[verb](event), 400_000);
      expect(result).toMatchObject(event ? { failures: [{ code: 'CONFLICT' }] } : { succeeded: 1 });
    });
  });

  test.each([
    [{ type: 'bill' }, 'a bug'],
    [{ type: 'charge' }, 'a bug'],
    [{ type: 'work', input: { ms: 9_000, mayFail: true } }, 'a bug'],
    [{ type: 'decline' }, 'no'],
    [{ type: 'nothing' }, 'it has no handler or mutation with this name'],
  ])('counts %j as failed, and keeps it, whether or not it had to wait', async (event, message) => {
    const { run, api, Cart, send, letters } = await start();
    await run(api.actor(Cart, 'b').send({ type: 'set' }));
    await send('work', { ms: 3_000 });
    const result = await run(resultOf(api.actors(Cart, { all: true }).send(event)));
    expect(result).toMatchObject({ phase: 'Failed', succeeded: 0, failures: [{ message }, { message }] });
    expect(await letters()).toHaveLength(2);
  });

  test('counts an event for a failed machine as failed', async () => {
    const { run, api, Order } = await start();
    await run(api.actor(Order, 'a').send({ type: 'ship' }));
    expect(await run(resultOf(api.actors(Order, { all: true }).send({ type: 'ship' })))).toMatchObject({
      failed: 1,
    });
  });

  test.each([
    [9_000, undefined],
    [40_000, 1],
  ])('follows a call of %i ms through a crash, for up to 30 seconds', async (ms, unconfirmed) => {
    const { run, api, clock, Cart, service, serve, state } = await start();
    const sent = api.actors(Cart, { all: true }).send({ type: 'work', input: { ms } });
    await clock.advance(2_000);
    service.crash();
    await serve('s2');
    const result = await run(sent);
    expect([result.succeeded, result.unconfirmed]).toEqual([1, unconfirmed]);
    await clock.advance(100_000);
    expect(await state()).toMatchObject({ mails: 1 });
  });
});

test.each([1, 9_000])(
  'a delayed send keeps its onRefused through a pause and a crash, beside %i bytes',
  async (bytes) => {
    const { run, clock, cart, send, state, service, serve } = await start();
    await send('set', { text: 'x'.repeat(bytes) });
    await send('offer', { delay: '20s' });
    await run(cart.pause());
    service.crash();
    await serve('s2');
    await run(cart.resume());
    await clock.advance(25_000);
    expect((await state()).reason).toBe('no');
  },
);

describe('an edit', () => {
  const edit = { context: { state: { cents: 500, since: new Date(7) } } };
  const WHEN = [
    'runs',
    'has returned during a pause',
    'restarts',
    'has attempts',
    'waits for an attempt',
    'waits for a permit',
  ];

  test.each(WHEN.flatMap((when) => ['mails', 'cents'].map((add) => [when, add])))(
    'lasts if a handler %s, and changes %s',
    async (when, add) => {
      const retry = when.includes('attempt') ? { attempts: 3, backOffMs: 5_000 } : undefined;
      const { run, api, clock, Cart, cart, code, service, serve } = await start({
        retry,
        concurrency: 1,
      });
      const waits = when.startsWith('waits');
      if (when.includes('permit'))
        await run(api.actor(Cart, 'b').send({ type: 'work', input: { ms: 4_000 } }));
      const call = Cart.of(api, 'a').work({ ms: waits ? 10 : 3_000, add, mayFail: true });
      await clock.advance(500);
      code.isBroken = false;
      if (when.includes('pause')) await run(cart.pause().then(() => clock.sleep(4_000)));
      await run(cart.edit(edit));
      await run(cart.resume());
      if (when === 'restarts') {
        service.crash();
        await serve('s2');
      }
      await run(call);
      const { state } = (await run(cart.get())).status;
      expect([state.cents, state.mails, +new Date(state.since)]).toEqual(
        add === 'cents' ? [501, 0, 7] : [500, 1, 7],
      );
      const runsAgain = add === 'cents' || waits || when === 'restarts';
      expect(code.runs.map(({ cents }) => cents)).toEqual(runsAgain ? [0, 500] : [0]);
      expect(new Set(code.runs.map(({ key }) => key)).size).toBe(when.includes('permit') ? 2 : 1);
    },
  );

  test.each(['idle', 'paused', 'busy'])('of an actor that is %s is in the next list', async (how) => {
    const { run, api, Cart, cart, send } = await start();
    await send('set', { cents: 3 });
    if (how === 'paused') await run(cart.pause());
    const traffic = async () => {
      for (let mails = 1; how === 'busy' && mails < 30; mails += 1)
        await cart.send({ type: 'set', input: { mails } });
    };
    const listed = cart
      .edit({ context: { state: { step: 'paid', cents: null } } })
      .then(() => api.resource(Cart).list({ fieldSelector: 'status.state.step=paid' }));
    const [{ items }] = await run(Promise.all([listed, traffic()]));
    expect(items).toMatchObject([{ status: { state: { cents: 0 } } }]);
    expect(items[0].status.conditions?.[0].type).toBe(how === 'paused' ? 'Paused' : undefined);
    expect(await run(api.actors(Cart, OPEN).forceDelete())).toMatchObject({ actors: 0 });
  });

  test('is refused while a handler has made a call, until that handler is stuck', async () => {
    const { run, clock, cart, send, state, warnings } = await start();
    await send('relay', 1e9);
    await expect(run(cart.edit(edit))).rejects.toThrow('"relay" has called another actor');
    await clock.advance(310_000);
    await run(cart.edit(edit));
    expect(await state()).toMatchObject({ cents: 500 });
    expect(warnings).toEqual([expect.stringContaining('runs again')]);
  });

  test.each(['edit', 'forceDelete', 'erase'])(
    'by %s does not tell a caller that its call was applied',
    async (verb) => {
      const { run, api, clock, Cart, cart } = await start();
      const ended = Cart.of(api, 'a')
        .work({ ms: 1e9 })
        .catch((error: Error) => error.message);
      await clock.advance(500);
      await run(cart[verb](verb === 'edit' ? { state: 'idle' } : undefined));
      expect(await run(ended)).toContain('was accepted');
    },
  );

  test('ends a handler with the state "idle", and its late result is dropped', async () => {
    const { run, clock, cart, send, state } = await start();
    await send('work', { ms: 9_000, add: 'cents' });
    await send('work', { ms: 1 });
    await run(cart.edit({ ...edit, state: 'idle' }));
    await clock.advance(20_000);
    expect(await state()).toMatchObject({ cents: 500, mails: 1 });
  });

  test('says that a patch changes nothing', async () => {
    const { run, api, Cart, cart, warnings } = await start();
    const { context } = await run(cart.edit({}));
    await run(cart.edit({ context }));
    expect(warnings).toEqual([expect.stringContaining('changes nothing')]);
    expect(await run(resultOf(api.actors(Cart, { all: true }).edit({ context })))).toMatchObject({
      unchanged: 1,
    });
  });

  test.each([{ cents: 5 }, { cents: 5, state: { step: 'paid' } }])(
    'refuses %j, because handlers would not read a part of it',
    async (context) => {
      const { run, api, Cart, cart, state } = await start();
      const before = await state();
      await expect(run(cart.edit({ context }))).rejects.toMatchObject({
        code: 'INVALID',
        message: expect.stringContaining('{"state":{"cents":...}}'),
      });
      expect(await run(resultOf(api.actors(Cart, { all: true }).edit({ context })))).toMatchObject({
        failed: 1,
      });
      expect(await state()).toEqual(before);
    },
  );
});

test('a client that may not confirm errors never gets one whose call is kept', async () => {
  const { world, run, clock, Cart, letters } = await start();
  const ports = world.of('limited');
  const request = ports.bus.request.bind(ports.bus);
  ports.bus.request = (subject, ...rest) =>
    subject.includes('.api.wait.')
      ? Promise.reject(new TroupeError('FORBIDDEN', 'no'))
      : request(subject, ...rest);
  const cart: any = clientOf({ ...ports, cluster: 'spec', onWarning() {} }).actor(Cart, 'a');
  for (const code of ['TIMEOUT', 'STEP_FAILED', 'STEP_FAILED']) {
    await expect(run(cart.ask({ type: 'bill' }))).rejects.toMatchObject({ code });
    await clock.advance(2_000);
    expect(await letters()).toHaveLength(1);
  }
});

test('the command for refusals lists only those of their method', async () => {
  const { run, api, send } = await start();
  await send('decline');
  const [{ command }] = await run(api.failures());
  await send('nothing');
  const { items } = await run(api.resource('deadletters').list({ fieldSelector: command.split(' ').at(-1) }));
  expect(items).toMatchObject([{ spec: { type: 'decline' } }]);
});

test("a client's call keeps its key when it is retried on later actors", async () => {
  const { run, cart, code, send, state } = await start();
  await send('work', { ms: 1, mayFail: true });
  for (const isBroken of [true, false]) {
    code.isBroken = isBroken;
    await run(cart.delete());
    await run(cart.retry());
  }
  expect(await state()).toMatchObject({ mails: 1 });
  expect(code.runs.map(({ key }) => key)).toEqual(Array(3).fill(code.runs[0]!.key));
});

describe("the dead letter of an actor's own call", () => {
  const SOURCES = [
    ['set', { cron: '@every 1m' }],
    ['timer', 'bill'],
    ['timer', 'charge'],
    ['tell', 'a'],
  ] as const;
  const ENDS = ['delete', 'forceDelete', 'expire', 'replace'];

  test.each(SOURCES.flatMap((source) => ENDS.map((end) => [...source, end] as const)))(
    'from %s %j ends with %s, also after a retry that failed',
    async (type, input, end) => {
      const { run, api, clock, Cart, cart, code, send, state, letters } = await start({
        expireAfter: { idle: '100s' },
      });
      await send(type, input);
      await clock.advance(61_000);
      await send('set', { cron: '' });
      expect(await run(cart.retry())).toMatchObject({ messages: 1 });
      expect(await run(api.failures(Cart))).toHaveLength(1);
      await (end === 'expire' ? clock.advance(101_000) : run(cart[end === 'replace' ? 'delete' : end]()));
      if (end === 'replace') await send('set');
      code.isBroken = false;
      expect(await run(api.failures(Cart))).toEqual([]);
      expect(await run(api.actors(Cart, { all: true }).retry())).toMatchObject({ actors: 0 });
      const retried = await run(cart.retry().catch((error: unknown) => error));
      expect(retried).toMatchObject(end === 'replace' ? { messages: 0, skipped: 0 } : { code: 'NOT_FOUND' });
      if (end === 'replace') expect((await run(cart.why())).causes).toEqual([]);
      const [{ metadata }] = await letters();
      await expect(run(api.redeliver(metadata.name))).rejects.toMatchObject({ code: 'GONE' });
      expect([await letters(), (await state())?.cents]).toEqual([[], end === 'replace' ? 0 : undefined]);
    },
  );

  test('does not create an actor that is deleted during the redelivery', async () => {
    const { run, api, clock, cart, send, state, letters, overtake } = await start();
    await send('timer', 'bill');
    await clock.advance(2_000);
    const [{ metadata }] = await letters();
    overtake(/carts_.*\.default\.a$/, () => cart.forceDelete());
    await expect(run(api.redeliver(metadata.name))).rejects.toMatchObject({ code: 'GONE' });
    expect(await state()).toBeUndefined();
  });

  test('is deleted, and a waiting call leaves none, but the messages of others are kept', async () => {
    const { run, api, clock, Cart, cart, code, send, state, letters } = await start();
    await send('timer', 'bill');
    await send('bill');
    await run(Cart.of(api, 'b').tell('a'));
    await clock.advance(2_000);
    await send('timer', 'bill');
    await send('work', { ms: 1e9 });
    await clock.advance(2_000);
    await run(cart.delete());
    const types = async () => (await letters()).map(({ spec }: any) => spec.type).sort();
    expect(await types()).toEqual(['bill', 'bill', 'bill', 'work']);
    await clock.advance(61_000);
    expect(await types()).toEqual(['bill', 'bill', 'work']);
    code.isBroken = false;
    await run(cart.retry());
    expect(await state()).toMatchObject({ cents: 2 });
  });

  test('from 0.6.0 is retried while its actor exists, and afterwards needs a redelivery', async () => {
    const { run, api, clock, Cart, cart, code, send, state, letters } = await start();
    const kind = 'carts.actors.troupe.dev';
    const receiver = { kind, namespace: 'default', name: 'a' };
    const spec = {
      kind,
      receiver,
      origin: 'actor',
      code: 'STEP_FAILED',
      release: 'r',
      event: '{"type":"bill"}',
    };
    await run(api.resource('deadletters').create({ metadata: { name: 'old' }, spec }));
    expect(await run(cart.retry())).toMatchObject({ messages: 1 });
    await run(cart.delete());
    await clock.advance(61_000);
    for (const cents of [undefined, 0]) {
      expect(await run(api.failures(Cart))).toMatchObject([{ needsReview: true }]);
      expect(await run(cart.retry())).toMatchObject({ messages: 0, skipped: 1 });
      expect(await run(api.actors(Cart, { all: true }).retry())).toMatchObject({ actors: 0 });
      expect((await state())?.cents).toBe(cents);
      await send('set');
    }
    code.isBroken = false;
    await run(api.redeliver((await letters())[0].metadata.name));
    expect([(await state()).cents, await letters()]).toEqual([1, []]);
  });
});
