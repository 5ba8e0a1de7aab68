// The machine-wide lock under which nodes on one machine allocate their pod CIDRs.
import { acquirePodCidrLock } from '../../drivers/network/pod-cidr-lock.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';

const shared = { clock: systemClock(), trace: silentTrace, name: `troupe-turn-spec-${process.pid}` };

test('a second caller waits until the first releases the lock', async () => {
  const first = await acquirePodCidrLock(shared);
  const order: string[] = [];
  const second = acquirePodCidrLock(shared).then((lock) => {
    order.push('second');
    return lock;
  });
  await shared.clock.sleep(150);
  order.push('first ends');
  first.release();
  first.release();
  (await second).release();
  expect(order).toEqual(['first ends', 'second']);
});

test('a caller proceeds without the lock after its timeout, and a held lock expires', async () => {
  const warned: string[] = [];
  const trace = { log: (_level: string, text: string) => void warned.push(text) } as typeof silentTrace;
  const held = await acquirePodCidrLock(shared);
  (await acquirePodCidrLock({ ...shared, trace, waitMs: 100 })).release();
  expect(warned).toEqual(['allocating the pod CIDR without the machine-wide lock']);
  held.release();
  await acquirePodCidrLock({ ...shared, holdMs: 100 });
  (await acquirePodCidrLock({ ...shared, trace })).release();
  expect(warned).toHaveLength(1);
});
