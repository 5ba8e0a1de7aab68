import { keyedSerialQueue, type SerialQueue, serialQueue } from '../../../messaging/serial-queue.ts';

const nextTask = () => new Promise((resolve) => setImmediate(resolve));

function queueOfOneKey(): SerialQueue {
  const inTurn = keyedSerialQueue();
  return (work) => inTurn('a', work);
}

test.each([serialQueue, queueOfOneKey])(
  '%p runs one call at a time, also after a failure',
  async (create) => {
    const inTurn = create();
    const log: string[] = [];
    const work = (name: string) => async () => {
      log.push(`start ${name}`);
      await nextTask();
      await nextTask();
      log.push(`end ${name}`);
      if (name === 'a') throw new Error('failed');
      return name;
    };
    const first = inTurn(work('a'));
    const second = inTurn(work('b'));
    expect(log).toEqual([]);
    await expect(first).rejects.toThrow('failed');
    await nextTask();
    expect(await Promise.all([second, inTurn(work('c'))])).toEqual(['b', 'c']);
    expect(log).toEqual(['start a', 'end a', 'start b', 'end b', 'start c', 'end c']);
  },
);

test('work that hangs does not delay another key', async () => {
  const inTurn = keyedSerialQueue();
  void inTurn('a', () => new Promise(() => {}));
  expect(await Promise.race([inTurn('a', () => 'a'), inTurn('b', () => 'b')])).toBe('b');
});
