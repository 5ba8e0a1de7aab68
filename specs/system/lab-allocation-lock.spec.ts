// The lock that serializes the allocation of this machine's addresses, also across processes. A holder that fails
// releases it.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { withAllocationLock } from '../../lab/machines/allocation-lock.ts';
import { waitForFileLock } from '../../messaging/nats-server/file-lock.ts';

test('runs callers one at a time, and continues after one fails', async () => {
  const log: string[] = [];
  const work = (name: string) =>
    withAllocationLock(async () => {
      log.push(`${name} begins`);
      await new Promise((resolve) => setImmediate(resolve));
      log.push(`${name} ends`);
      if (name === 'a') throw new Error('no address');
    });
  const outcomes = await Promise.allSettled(['a', 'b', 'c'].map(work));
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled']);
  expect(log).toHaveLength(6);
  for (let index = 0; index < log.length; index += 2)
    expect(log[index + 1]).toBe(log[index]!.replace('begins', 'ends'));
});

test('excludes flock(1) on the same directory, and gives up after its timeout', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-lock-'));
  const tryFlock = () => spawnSync('flock', ['-n', directory, 'true']).status;
  try {
    const lock = await waitForFileLock(directory, 60);
    expect([tryFlock(), await waitForFileLock(directory, 0.01)]).toEqual([1, undefined]);
    lock![Symbol.dispose]();
    expect(tryFlock()).toBe(0);
  } finally {
    rmSync(directory, { recursive: true });
  }
});
