import { deepStrictEqual } from 'node:assert';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { plainJson, taggedJson } from '../../../schemas/custom/tagged-values.ts';

const LEAVES = [
  0,
  -0,
  1.5,
  Number.NaN,
  '',
  '\ud800',
  true,
  null,
  undefined,
  Symbol(),
  () => 1,
  new String('s'),
];
const KEYS = ['a', 'b', '1', '__proto__', 'toJSON', 'constructor'];

test.each([plainJson, taggedJson])('%p copies a value without tags as JSON does', (copy) => {
  const random = seededRandom(1);
  const generate = (depth: number): unknown => {
    const sort = depth === 0 ? 0 : random.below(3);
    if (sort === 0) return LEAVES[random.below(LEAVES.length)];
    const items = Array.from({ length: random.below(4) }, () => generate(depth - 1));
    return sort === 1
      ? items
      : Object.fromEntries(items.map((item) => [KEYS[random.below(KEYS.length)], item]));
  };
  for (let round = 0; round < 1_000; round += 1) {
    const value = { inner: generate(3) };
    deepStrictEqual(copy(value), JSON.parse(JSON.stringify(value)));
  }
  const cycle: unknown[] = [];
  cycle.push(cycle, cycle);
  expect(() => copy(cycle)).toThrow('circular');
});
