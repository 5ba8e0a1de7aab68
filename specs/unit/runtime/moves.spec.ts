// The copies that a view remembers.
import { heapBytesOf, Moves } from '../../../actors/runtime/store/view/moves.ts';

test('an eviction fails only the readers that need the evicted move', () => {
  const move = (from: number) => ({ key: 'a.b.c', from, to: 100 + from, version: from, sizeBytes: 2 ** 20 });
  const moves = new Moves(3 * heapBytesOf(move(1)));
  moves.push('few', move(1));
  for (const from of [2, 3, 4]) moves.push('many', move(from));
  expect(() => moves.since('many', 100, 1)).toThrow('too old resource version');
  expect(moves.since('many', 100, 2)).toEqual([move(3), move(4)]);
  expect(moves.since('many', 103)).toEqual([move(4)]);
  expect(moves.since('few', 100)).toEqual([move(1)]);
});
