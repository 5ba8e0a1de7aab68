// A release that adds or removes a key sends no call that may repeat an earlier one.
import { randomUUID } from 'node:crypto';
import { fail, sagaBank, Wallet } from '../../support/saga-bank.ts';

const KEY = { key: 'debit' };
const INPUTS = { fixed: () => 0, now: (now: number) => now, UUID: () => randomUUID() };

// The other calls go to other wallets, and either change with the last one or never have a key.
test.each([
  ['removes', 'handler', 'fixed', 22, 'changed'],
  ['removes', 'handler', 'fixed', 22, 'unkeyed'],
  ['removes', 'helper', 'fixed', 22, 'changed'],
  ['adds', 'helper', 'now', 22, 'changed'],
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
  expect(await bank.failures()).toMatchObject(others === 'changed' ? [held] : []);
});
