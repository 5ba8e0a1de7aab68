import { isTie } from '../../bench/versus-node/samples.ts';

test.each([
  [[22, 23], [27, 44], true],
  [[22, 23], [27, 28], false],
  [[5, 6, 9], [7, 8, 8], true],
  [[0, 0], [0, 0], true],
])('whether the turns %j and %j are a tie: %s', (ours, theirs, expected) => {
  expect([isTie(ours, theirs), isTie(theirs, ours)]).toEqual([expected, expected]);
});
