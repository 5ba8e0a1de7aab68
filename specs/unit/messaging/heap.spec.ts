import fc from 'fast-check';
import { Heap } from '../../../messaging/heap.ts';

test('pops items in order, whatever the insertion order', () => {
  fc.assert(
    fc.property(fc.array(fc.integer()), (numbers) => {
      const heap = new Heap<number>((left, right) => left < right);
      for (const number of numbers) heap.push(number);
      const out: number[] = [];
      for (let next = heap.pop(); next !== undefined; next = heap.pop()) out.push(next);
      expect(out).toEqual([...numbers].sort((left, right) => left - right));
    }),
  );
});

test('keeps first and size correct across push, pop and clear', () => {
  const heap = new Heap<number>((left, right) => left < right);
  for (const number of [5, 3, 8]) heap.push(number);
  expect(heap.pop()).toBe(3);
  heap.push(1);
  expect([heap.first, heap.size]).toEqual([1, 3]);
  heap.clear();
  expect([heap.first, heap.size, heap.pop()]).toEqual([undefined, 0, undefined]);
});
