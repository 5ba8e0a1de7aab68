// The retry of a caller can create its receiver a second time. Other actors tell the two apart by their UIDs.
import { fail, sagaBank, Wallet } from '../../support/saga-bank.ts';

test.each(['pay', 'note'] as const)(
  'each actor that a failed call of %s creates has its own UID',
  async (type) => {
    const bank = await sagaBank();
    const uids = new Set<string>();
    bank.code.order = ({ call }) => call(bank.Saga, 'b')[type]();
    bank.code[type] = fail;
    await bank.send('order');
    for (const _ of [1, 2, 3]) {
      await bank.retry();
      uids.add((await bank.run<any>(bank.actor('b').get())).metadata.uid);
      await bank.run(bank.actor('b').delete());
    }
    bank.code[type] = ({ send }) => send(Wallet, 'ada').debit(30);
    await bank.retry();
    expect([uids.size, await bank.entries(), await bank.failures()]).toEqual([3, [-30], []]);
  },
);
