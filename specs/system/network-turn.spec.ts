// The machine-wide lock under which nodes on one machine allocate their pod CIDRs.
import { takeTurn } from '../../actors/node/drivers/network/turn.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';

const shared = { clock: systemClock(), trace: silentTrace, name: `troupe-turn-spec-${process.pid}` };

test("a second caller waits until the first releases the lock", async () => {
  const first = await takeTurn(shared);
  const order: string[] = [];
  const second = takeTurn(shared).then((turn) => {
    order.push('second');
    return turn;
  });
  await shared.clock.sleep(150);
  order.push('first ends');
  first.end();
  first.end();
  (await second).end();
  expect(order).toEqual(['first ends', 'second']);
});

test("a caller proceeds without the lock after its timeout, and a held lock expires", async () => {
  const warned: string[] = [];
  const trace = { log: (_level: string, text: string) => void warned.push(text) } as typeof silentTrace;
  const held = await takeTurn(shared);
  (await takeTurn({ ...shared, trace, waitMs: 100 })).end();
  expect(warned).toEqual(['allocating the pod CIDR without the machine-wide lock']);
  held.end();
  await takeTurn({ ...shared, holdMs: 100 });
  (await takeTurn({ ...shared, trace })).end();
  expect(warned).toHaveLength(1);
});
