// When work ends, each applied call belongs to a run that returned or refused, or else `failures` names it.
import { createMachine, sendTo } from 'xstate';
import { PER_KIND } from '../../../actors/user-kinds/dead-letters/retention.ts';
import {
  actorOf,
  askActor,
  defineHandlers,
  defineKind,
  defineLog,
  serve,
} from '../../../library/actors/index.ts';
import { injectLimits } from '../../support/limits.ts';
import { fail, named, sagaBank, Wallet } from '../../support/saga-bank.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const RERUNS = { requestIds: { retention: '72h' } };
const debit = ({ call }: any) => call(Wallet, 'ada').debit(30);
const debitAndFail = (scope: any) => debit(scope).then(fail);

describe.each(['returns', 'refuses'])('a last run that %s', (end) => {
  const finish = ({ refuse }: any) => end === 'refuses' && refuse('no');

  test.each([
    ['repeats each call', ['debit', 'credit'], []],
    ['skips a refund', ['debit'], [named('credit')]],
    ['makes no call', [], [named('debit'), named('credit')]],
  ])('and %s', async (_, repeated, calls) => {
    const bank = await sagaBank({ retry: { attempts: 2 } });
    bank.code.pay = async (scope) => {
      for (const method of scope.attempt === 1 ? ['entries', 'debit', 'deny', 'credit'] : repeated)
        await scope
          .call(Wallet, 'ada')
          [method](30)
          .catch(() => {});
      return scope.attempt === 1 ? fail() : finish(scope);
    };
    await bank.ask();
    const listed = calls.length > 0 ? [{ reason: 'SkippedCall', name: 'pay', needsReview: true, calls }] : [];
    expect(await bank.failures()).toMatchObject(listed);
    expect((await bank.retry()).needsReview ?? 0).toBe(listed.length);
    for (const { metadata, spec } of await bank.letters()) {
      // This field alone keeps the `retry` of 0.7.0 away.
      expect(spec.final).toBe('Reported');
      await expect(bank.run(bank.client.redeliver(metadata.name))).rejects.toThrow('its work has ended');
    }
    expect(await bank.entries()).toEqual([-30, 30]);
  });

  test.each(['before', 'after'])('lists an unawaited call that is refused %s its end', async (when) => {
    const bank = await sagaBank();
    const wallet = bank.client.actor(Wallet, 'ada');
    await bank.run(Wallet.of(bank.client, 'ada').credit(1));
    if (when === 'after') await bank.run(wallet.pause());
    bank.code.pay = async (scope) => {
      scope.call(Wallet, 'ada').deny();
      const awaitedLater = scope.call(Wallet, 'bob').deny();
      await bank.clock.sleep(500);
      try {
        await awaitedLater;
      } catch {}
      finish(scope);
    };
    await bank.ask();
    await bank.run(wallet.resume());
    const calls = [{ ...named('deny', 'failed'), message: 'no funds' }];
    expect(await bank.failures()).toMatchObject([{ reason: 'UnawaitedCall', name: 'pay', calls }]);
  });
});

test('an unawaited call that cannot be sent is listed', async () => {
  const bank = await sagaBank({ concurrency: 1 });
  bank.code.pay = async ({ call }) => {
    await call(Wallet, 'ada')
      .deny()
      .catch(() => {});
    call(Wallet, 'ada').debit(NaN);
  };
  await bank.ask();
  expect(await bank.failures()).toMatchObject([
    { reason: 'UnawaitedCall', calls: [named('debit', 'failed')] },
  ]);
});

test('a handler that refuses at the first of several refusals is not listed', async () => {
  const bank = await sagaBank();
  bank.code.pay = ({ call, refuse }) =>
    Promise.all([1, 2, 3, 4].map(() => call(Wallet, 'ada').deny())).catch(() => refuse('no'));
  await bank.ask();
  expect(await bank.failures()).toEqual([]);
});

describe('a handler that calls one method with and without keys', () => {
  const FEE = 30;
  async function pay({ call }: any, amounts: number[], otherCalls = 0) {
    await Promise.all(Array.from({ length: otherCalls }, () => call(Wallet, 'bob').debit(1)));
    for (const cents of amounts)
      await call(Wallet, 'ada', cents === FEE ? {} : { key: `${cents}` }).debit(cents);
  }

  // After 20 other calls, a call is stored without a label, as 0.7.0 stores all.
  test.each<[string, number[], number[], number]>([
    ['retry', [1, FEE], [1, 2, FEE], 0],
    ['retry', [FEE], [1, FEE], 0],
    ['retry', [1], [FEE, 1], 0],
    ['restart', [FEE], [1, FEE], 0],
    ['deploy', [1, FEE], [2, 1, FEE], 0],
    ['deploy', [1, FEE], [1, 2, FEE], 20],
    ['deploy', [1, FEE], [2, 1, FEE], 20],
  ])('finishes after a %s: %j, then %j, behind %d calls', async (between, first, second, otherCalls) => {
    const bank = await sagaBank();
    let runs = 0;
    bank.code.pay = async (scope) => {
      await pay(scope, ++runs === 1 ? first : second, otherCalls);
      if (runs === 1) await (between === 'restart' ? new Promise(() => {}) : fail());
    };
    await bank.send();
    if (between === 'deploy') bank.code.pay = (scope) => pay(scope, second, otherCalls);
    if (between === 'restart') await bank.run(bank.start(bank.kinds).then(bank.kill));
    else await bank.retry();
    await bank.clock.advance(20_000);
    const entries = [...new Set([...first, ...second])].map((cents) => -cents);
    expect([await bank.entries(), await bank.failures()]).toEqual([entries, []]);
  });

  test.each(['pay', 'order'])('debits once if a helper gets the advised key: %s', async (type) => {
    const bank = await sagaBank();
    let options = {};
    let serial = 0;
    bank.code.order = ({ call }) => call(bank.Saga, 'b').pay();
    bank.code.pay = async (scope) => {
      await pay(scope, [1]);
      await scope.call(Wallet, 'ada', options).debit({ cents: FEE, serial: ++serial });
      if (serial === 1) fail();
    };
    await bank.send(type);
    for (const advice of ['identify the call with', 'finish this work by hand']) {
      await bank.retry();
      await bank.clock.advance(35_000);
      expect(JSON.stringify(await bank.letters())).toContain(advice);
      options = { key: 'fee' };
    }
    expect(await bank.entries()).toEqual([-1, -FEE]);
  });
});

test('a branch of an attempt that has thrown does not count as the last run', async () => {
  const bank = await sagaBank({ retry: { attempts: 2 } });
  bank.code.pay = async (scope) => {
    const slow = bank.clock.sleep(1_500).then(() => debit(scope));
    await Promise.all([slow, scope.attempt === 1 ? fail() : scope.call(Wallet, 'ada').credit(1)]);
  };
  await bank.ask();
  expect([await bank.entries(), await bank.failures()]).toEqual([[1, -30], []]);
});

test('a send that replaces a call counts as its repeat', async () => {
  const bank = await sagaBank();
  bank.code.pay = debitAndFail;
  await bank.send();
  bank.code.pay = ({ send }) => debit({ call: send });
  await bank.retry();
  expect([await bank.entries(), await bank.failures()]).toEqual([[-30], []]);
});

test.each(['at once', 'in a late repeat'])(
  'an error that a caller gets %s leaves its calls listed',
  async (when) => {
    const bank = await sagaBank();
    bank.code.pay = (scope) => bank.clock.sleep(2_000).then(() => debitAndFail(scope));
    if (when !== 'at once') await bank.ask('pay', { requestId: 'p', withinMs: 200 });
    const { details } = await bank.ask('pay', { requestId: 'p' });
    const calls = [{ ...named('debit'), kind: 'wallets.actors.troupe.dev', namespace: 'default' }];
    expect(details.calls).toEqual(calls);
    expect(await bank.failures()).toMatchObject([{ reason: 'PartlyApplied', calls }]);
    expect(await bank.run(bank.actor().retry())).toMatchObject({ messages: 0, skipped: 1 });
  },
);

test('a page does not learn the calls, and is not told that nothing was applied', async () => {
  const Shop = defineHandlers({
    kind: 'Shop',
    state: {},
    inputs: unchecked('pay'),
    handlers: { pay: debitAndFail },
    ...RERUNS,
  });
  await using app = await serve({ kinds: [Wallet, Shop], time: 'virtual', logger });
  const headers = { 'content-type': 'application/json', 'idempotency-key': 'k' };
  const request = new Request('http://localhost/actors/shops/a/ask', {
    method: 'POST',
    headers,
    body: '{"type":"pay"}',
  });
  const text = await (await app.handler({ authorize: () => true })(request)).text();
  expect(text).toContain('STEP_FAILED');
  expect(text).not.toMatch(/debit|ada|"applied"|not applied/);
});

test('entries beyond the limit are counted, and so are the calls that an entry does not name', async () => {
  injectLimits(PER_KIND, { count: 2 });
  const bank = await sagaBank();
  bank.code.pay = (scope) => Promise.all(Array.from({ length: 23 }, () => debit(scope))).then(fail);
  for (let count = 0; count < 5; count += 1) await bank.ask();
  const failures = (await bank.failures()).sort((left, right) => left.messages - right.messages);
  expect(failures).toMatchObject([
    { reason: 'Omitted', omitted: 3 },
    { messages: 2, moreCalls: 3 },
  ]);
});

describe.each([
  ['adds', {}, { key: 'debit' }],
  ['removes', { key: 'debit' }, {}],
])('a deploy that %s a key', (_, before, after) => {
  let serial = 0;
  test.each([
    ['is the same', () => 0, []],
    ['has now', (now: number) => [now, new Date(now)], []],
    ['differs', () => ++serial, [{ needsReview: true, calls: [named('debit')] }]],
  ])('debits once if the input %s', async (_, at, listed) => {
    const bank = await sagaBank();
    const pay = ({ call, now }: any, options: object) =>
      call(Wallet, 'ada', options).debit({ cents: 30, at: at(now) });
    bank.code.pay = (scope) => pay(scope, before).then(fail);
    await bank.send();
    bank.code.pay = (scope) => pay(scope, after);
    await bank.retry();
    await bank.clock.advance(30_000);
    expect([await bank.entries(), await bank.failures()]).toMatchObject([[-30], listed]);
  });
});

describe('the retry of a caller', () => {
  test.each([[[]], [['a']], [['b']], [['a', 'b']]])(
    'continues its callee after the deletion of %j',
    async (ids) => {
      const bank = await sagaBank();
      const keys: string[] = [];
      bank.code.order = ({ call, now }) => call(bank.Saga, 'b').pay(now);
      bank.code.pay = (scope) => debit(scope).then(() => keys.push(scope.key) < 3 && fail());
      await bank.send('order');
      for (const _ of [1, 2]) {
        for (const id of ids) await bank.run(bank.actor(id).delete());
        await bank.retry();
      }
      expect([await bank.entries(), await bank.failures(), keys]).toEqual([
        [-30],
        [],
        Array(3).fill(keys[0]),
      ]);
    },
  );

  test.each([false, true])('repeats no call of a large callee; deleted: %s', async (isDeleted) => {
    const bank = await sagaBank();
    const pay = ({ call }: any) =>
      Promise.all([1, 2].map(() => call(Wallet, 'ada').statement())).then(() => {});
    bank.code.order = ({ call }) => call(bank.Saga, 'b').pay();
    bank.code.pay = (scope) => pay(scope).then(fail);
    await bank.send('order');
    if (isDeleted) await bank.run(bank.actor('b').delete());
    bank.code.pay = pay;
    await bank.retry();
    expect(await bank.entries()).toEqual([0, 0]);
    expect((await bank.failures()).map(({ needsReview }) => needsReview)).toEqual(
      isDeleted ? [true, true] : [],
    );
  });

  test('ends in a review if its callee has lost the outcome of a call', async () => {
    const bank = await sagaBank();
    bank.code.order = ({ call, id }) =>
      id === 'a' ? call(bank.Saga, 'b').order() : call(bank.Saga, 'c').pay();
    bank.code.pay = (scope) => bank.clock.sleep(10_000).then(() => debit(scope));
    await bank.send('order');
    await bank.run(bank.actor('b').delete());
    await bank.retry();
    const reviews = (await bank.failures()).map(({ needsReview }) => needsReview);
    expect([await bank.entries(), reviews]).toEqual([[-30], [true, true]]);
  });

  test.each(['pay', 'note'])('calls %s again while its policy keeps failing', async (type) => {
    const bank = await sagaBank({
      retry: { attempts: Infinity, retryIf: ({ code }: any) => code === 'STEP_FAILED' },
    });
    bank.code.order = async ({ call }) => {
      await call(Wallet, 'ada').credit(1);
      await call(bank.Saga, 'b')[type]();
    };
    Object.assign(bank.code, { pay: debitAndFail, note: fail });
    await bank.send('order');
    await bank.clock.advance(400_000);
    await bank.retry();
    expect(await bank.failures()).toContainEqual(expect.objectContaining({ reason: 'KeepsFailing' }));
    bank.code.pay = debit;
    bank.code.note = ({ send }) => debit({ call: send });
    await bank.retry();
    expect([await bank.entries(), await bank.failures()]).toEqual([[1, -30], []]);
  });

  test('finishes a callee that has failed after it', async () => {
    const bank = await sagaBank();
    const order = ({ call }: any) => call(bank.Saga, 'b').pay();
    bank.code.order = (scope) => Promise.race([order(scope), bank.clock.sleep(500).then(fail)]);
    bank.code.pay = (scope) => bank.clock.sleep(2_000).then(() => debitAndFail(scope));
    await bank.send('order');
    Object.assign(bank.code, { order, pay: debit });
    await bank.retry();
    expect([await bank.entries(), await bank.failures()]).toEqual([[-30], []]);
  });

  test.each(['pay', 'note'])('says that the client of %s had left', async (type) => {
    const bank = await sagaBank();
    const left = new AbortController();
    bank.code.pay = bank.code.note = () => [left.abort(), fail()];
    await bank.ask(type, { signal: left.signal });
    expect(await bank.retry()).toMatchObject({ messages: 1, callerLeft: 1 });
    expect(await bank.failures()).toMatchObject([{ callerLeft: true }]);
    expect(await bank.run(bank.actor().retry())).toMatchObject({ messages: 1, callerLeft: 1 });
  });
});

test.each(['handlers', 'mutations'])(
  'a late use of the scope of %s is reported with the method',
  async (sort) => {
    let late: any;
    const pay = (scope: any) => {
      late = scope;
    };
    const Shop: any = defineHandlers({ kind: 'Shop', state: {}, log: defineLog(), [sort]: { pay } } as any);
    const onError = jest.fn();
    await using app = await serve({ kinds: [Wallet, Shop], time: 'virtual', logger, onError });
    await Shop.of(app, 'a').pay();
    late.send(Wallet, 'ada').debit(1);
    late.timers.set('t', 1).pay();
    late.log.append(1);
    expect(() => late.refuse('no')).toThrow('no');
    if (sort === 'handlers') await expect(debit(late)).rejects.toThrow('"pay" cannot call "debit"');
    await app.advance('1s');
    const report = [
      { code: 'GONE', message: expect.stringMatching(/^"pay" cannot/) },
      { name: 'pay', id: 'a' },
    ];
    expect(onError.mock.calls).toMatchObject(Array(sort === 'handlers' ? 5 : 4).fill(report));
    expect(await Wallet.of(app, 'ada').entries()).toEqual([]);
  },
);

test('a value that a message would lose fails its sender, and a usable one arrives', async () => {
  let input: unknown;
  const go = {
    actions: sendTo(
      () => actorOf(Wallet, 'ada'),
      () => ({ type: 'credit', input }),
    ),
  };
  const Sender: any = defineKind({ kind: 'Sender', machine: createMachine({ on: { go } } as any) });
  const bank = await sagaBank({}, [Sender]);
  const { client, run, code, Saga } = bank;
  code.pay = ({ call }) => call(Wallet, 'ada').credit(input);
  code.note = ({ send }) => send(Wallet, 'ada').credit(input);
  const senders = [
    () => Saga.of(client, 'a').pay(),
    () => Saga.of(client, 'a').note(),
    () => Wallet.of(client, 'ada').credit(input),
    () => client.actor(Wallet, 'ada').send({ type: 'credit', input } as never),
    () => client.actor(Sender, 'a').send({ type: 'go' } as never),
  ];
  for (const [value, text] of [
    [NaN, 'NaN'],
    [Promise.resolve(), 'a Promise'],
    [new URL('http://localhost/'), 'a URL'],
    [undefined, 'undefined'],
    [Infinity, 'Infinity'],
  ]) {
    input = { cents: [value] };
    for (const send of senders) await expect(run(send())).rejects.toThrow(`event.input.cents[0] is ${text}`);
  }
  input = ['http://localhost/', { cents: 1, note: undefined }, null];
  for (const send of senders) await run(send());
  expect(await bank.entries()).toEqual(Array(5).fill(['http://localhost/', { cents: 1 }, null]));
});

describe('a machine', () => {
  const machineOf = (paying: object) =>
    createMachine({ initial: 'paying', states: { paying, paid: {} } } as any);
  const ask = (scope: any, type: string) => scope.ask(Wallet, 'ada', { type, input: 30 });

  test.each([
    ['repeats its calls', ['debit', 'credit'], []],
    ['skips one', ['debit'], [{ reason: 'SkippedCall', name: 'pay', calls: [named('credit')] }]],
    [
      'does not await one',
      ['debit', 'credit', 'deny'],
      [{ reason: 'UnawaitedCall', calls: [named('deny', 'failed')] }],
    ],
  ])('whose effect throws, and then %s', async (_, repeated, listed) => {
    let runs = 0;
    const pay = async (_: unknown, scope: any) => {
      for (const type of ++runs === 1 ? ['entries', 'debit', 'credit'] : repeated) {
        const reply = ask(scope, type);
        if (type !== 'deny') await reply;
      }
      return runs === 1 ? fail() : { type: 'paid' };
    };
    const Job: any = defineKind({
      kind: 'Job',
      effects: { pay },
      machine: machineOf({ entry: 'pay', on: { paid: 'paid' } }),
    } as any);
    const bank = await sagaBank({}, [Job]);
    await bank.run(bank.client.actor(Job, 'a').apply({} as never));
    expect(await bank.failures()).toMatchObject([
      { reason: 'PartlyApplied', calls: [named('debit'), named('credit')] },
    ]);
    await bank.run(bank.start(bank.kinds).then(bank.kill));
    await bank.clock.advance(20_000);
    expect([await bank.entries(), await bank.failures()]).toMatchObject([[-30, 30], listed]);
  });

  test('continues the deleted handler that it has asked', async () => {
    const invoke = {
      src: askActor('sagas.actors.troupe.dev'),
      input: { id: 'a', event: { type: 'pay' } },
      onDone: 'paid',
    };
    const Job: any = defineKind({ kind: 'Job', machine: machineOf({ invoke }) });
    const bank = await sagaBank({}, [Job]);
    bank.code.pay = debitAndFail;
    await bank.run(bank.client.actor(Job, 'a').apply({} as never));
    await bank.run(bank.actor().delete());
    bank.code.pay = debit;
    await bank.run(bank.client.actor(Job, 'a').retry());
    expect([await bank.entries(), await bank.failures()]).toEqual([[-30], []]);
  });
});
