// A release that adds or removes a key sends no call that may repeat an earlier one.
import { randomUUID } from 'node:crypto';
import { defineHandlers } from '../../../library/actors/index.ts';
import { fail, sagaBank, Wallet } from '../../support/saga-bank.ts';

const KEY = { key: 'debit' };
const INPUTS = { fixed: () => 0, now: (now: number) => now, UUID: () => randomUUID() };

// The other calls go to other wallets, and either change with the last one or never have a key.
test.each([
  ['removes', 'handler', 'fixed', 22, 'changed'],
  ['removes', 'handler', 'fixed', 22, 'unkeyed'],
  ['removes', 'helper', 'fixed', 22, 'changed'],
  ['adds', 'helper', 'now', 22, 'changed'],
  ['adds', 'handler', 'now', 22, 'unkeyed'],
  ['adds', 'handler', 'UUID', 22, 'unkeyed'],
  ['adds', 'helper', 'UUID', 0, 'changed'],
  ['removes', 'helper', 'UUID', 0, 'changed'],
] as const)('%s a key in a %s: input %s, behind %d %s calls', async (change, place, input, count, others) => {
  const bank = await sagaBank();
  let isFixed = false;
  const pay = async ({ call, now }: any) => {
    const options = isFixed === (change === 'adds') ? KEY : {};
    for (let index = 0; index < count; index += 1)
      await call(Wallet, `w${index}`, others === 'changed' ? options : {}).debit(1);
    await call(Wallet, 'ada', options).debit({ cents: 30, at: INPUTS[input](now) });
    if (!isFixed) fail();
  };
  bank.code.pay = pay;
  await bank.send();
  isFixed = true;
  if (place === 'handler') bank.code.pay = (scope) => pay(scope);
  await bank.retry();
  await bank.clock.advance(35_000);
  const held = { needsReview: true, message: expect.stringContaining('may repeat it') };
  expect(await bank.entries()).toEqual([-30]);
  expect(await bank.failures()).toMatchObject(others === 'changed' || change === 'adds' ? [held] : []);
});

test.each([
  ['the last call', 0, '{}', "{ key: 'price' }"],
  ['the last call', 22, '{}', "{ key: 'price' }"],
  ['the call in the catch', 0, "{ key: 'fee' }", '{}'],
  ['the call in the catch', 22, "{ key: 'fee' }", '{}'],
])('a fix that leaves the key of %s finishes, behind %d calls', async (_, count, inCatch, atEnd) => {
  const bank = await sagaBank();
  const source = `async ({ call }) => {
    const options = ${atEnd};
    for (let index = 0; index < ${count}; index += 1) await call(Wallet, 'bob').debit(1);
    try { fail() } catch (error) { await call(Wallet, 'ada', ${inCatch}).debit(1); throw error }
    await call(Wallet, 'ada', options).debit(30);
  }`;
  const compile = (text: string) => new Function('Wallet', 'fail', `return ${text}`)(Wallet, fail);
  bank.code.pay = compile(source);
  await bank.send();
  bank.code.pay = compile(source.replace('fail()', ''));
  await bank.retry();
  await bank.clock.advance(35_000);
  expect(await bank.entries()).toEqual([-1, -30]);
  expect(await bank.failures()).toMatchObject([{ reason: 'SkippedCall' }]);
});

test.each([
  ['a later run', 1, ['paid']],
  ['the same run', 2, ['refused', 'paid']],
])('adds a key to a call that was refused, and then applied in %s', async (_, callsPerRun, expected) => {
  let charges = 0;
  const Card: any = defineHandlers({
    kind: 'Card',
    state: {},
    handlers: { charge: async ({ refuse }) => (++charges === 1 ? refuse('no funds') : 'paid') },
  });
  const bank = await sagaBank({}, [Card]);
  let isFixed = false;
  const outcomes: string[] = [];
  bank.code.pay = async ({ call, now }) => {
    for (let index = 0; index < callsPerRun; index += 1) {
      const card = call(Card, 'ada', isFixed ? KEY : {});
      outcomes[index] = await card.charge({ at: now }).catch(() => 'refused');
    }
    if (!isFixed) fail();
  };
  await bank.send();
  await bank.clock.advance(1_000);
  if (callsPerRun === 1) await bank.retry();
  await bank.clock.advance(1_000);
  expect(outcomes.splice(0)).toEqual(expected);
  isFixed = true;
  await bank.retry();
  await bank.clock.advance(1_000);
  expect({ outcomes, charges }).toEqual({ outcomes: expected, charges: 2 });
  expect(await bank.failures()).toEqual([]);
});

test.each([
  ['the amount', { cents: 50 }, INPUTS.now, [{ reason: 'SkippedCall', needsReview: true }]],
  ['another field, and the time', { note: 1 }, INPUTS.now, []],
  ['another field, and a UUID', { note: 1 }, INPUTS.UUID, []],
  ['only a random input', {}, Math.random, []],
])('a keyed call is listed if its input has changed with the state: %s', async (_, change, at, listed) => {
  const bank = await sagaBank({ state: { cents: 30, note: 0 } });
  const pay = ({ call, state, now }: any) =>
    call(Wallet, 'ada', KEY).debit({ cents: state.cents, at: at(now) });
  bank.code.note = ({ state }) => void Object.assign(state, change);
  bank.code.pay = (scope) => pay(scope).then(fail);
  await bank.send();
  await bank.ask('note');
  bank.code.pay = pay;
  await bank.retry();
  expect([await bank.entries(), await bank.failures()]).toMatchObject([[-30], listed]);
});

test.each([
  ['adds an argument', "call(Wallet, 'ada')", "call(Wallet, 'ada', { key: 'price' })"],
  ['removes an argument', "call(Wallet, 'ada', { key: 'price' })", "call(Wallet, 'ada')"],
  [
    'adds a variable',
    "call(Wallet, 'ada')",
    "0; const once = { key: 'price' }; await call(Wallet, 'ada', once)",
  ],
])('a fix that %s with a key does not repeat a call whose input varies', async (_, before, after) => {
  const bank = await sagaBank();
  const compile = (body: string) =>
    new Function('Wallet', 'fail', `return async ({ call }) => { await ${body} }`)(Wallet, fail);
  bank.code.pay = compile(`${before}.debit(30); fail()`);
  await bank.send();
  bank.code.pay = compile(`${after}.debit(31)`);
  await bank.retry();
  await bank.clock.advance(35_000);
  expect(await bank.entries()).toEqual([-30]);
  expect(await bank.failures()).toMatchObject([{ needsReview: true }]);
});
