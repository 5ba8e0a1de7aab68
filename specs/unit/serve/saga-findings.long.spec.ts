// The smallest forms of faults in which a handler's calls meet an operator. The audit's seeds change, and these do not.
import { fail, named, sagaBank, Wallet } from '../../support/saga-bank.ts';

test('a forced deletion keeps retried work with applied calls that still waits for its turn', async () => {
  const bank = await sagaBank();
  const debit = ({ call }: any) => call(Wallet, 'ada').debit(30);
  bank.code.pay = (scope) => debit(scope).then(fail);
  bank.code.order = () => new Promise(() => {});
  await bank.send('pay');
  await bank.run(bank.actor().delete());
  await bank.send('order');
  await bank.retry();
  await bank.run(bank.actor().forceDelete());
  expect(await bank.failures()).toMatchObject([{ name: 'pay', calls: [named('debit')] }]);
  bank.code.pay = debit;
  await bank.retry();
  expect([await bank.entries(), await bank.failures()]).toEqual([[-30], []]);
});
