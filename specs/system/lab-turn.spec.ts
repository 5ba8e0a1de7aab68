// Whoever takes addresses of the box does so alone, also beside other processes, and gives way when it fails.
import { inTurn } from '../../lab/machines/turn.ts';

test('one after another, also after one that failed', async () => {
  const log: string[] = [];
  const work = (name: string) =>
    inTurn(async () => {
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
