// A call that was on its way when its handler stopped can lose its outcome with the actor's record.
import { fail, sagaBank } from '../../support/saga-bank.ts';

test.each(['before', 'after'])(
  'a handler that ignores the loss is listed, if the call fails %s the deletion',
  async (when) => {
    const bank = await sagaBank();
    const order = ({ call }: any) => call(bank.Saga, 'b').pay();
    bank.code.order = (scope) => Promise.race([order(scope), bank.clock.sleep(500).then(fail)]);
    bank.code.pay = () => bank.clock.sleep(when === 'before' ? 2_000 : 10_000).then(fail);
    await bank.send('order');
    await bank.run(bank.actor().delete());
    bank.code.order = (scope) => order(scope).catch(() => {});
    await bank.retry();
    expect(await bank.failures()).toMatchObject([
      { name: 'order', reason: 'PartlyApplied', calls: [{ id: 'b', method: 'pay', outcome: 'unknown' }] },
    ]);
  },
);
