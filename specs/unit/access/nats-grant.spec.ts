// How the subjects of NATS grants compare, and how a grant is hashed.
import { coversSubject, grantFrom, hashedParts } from '../../../schemas/access/nats-grant.ts';

test('a subject covers only the patterns that match no more than it does', () => {
  const covered = (outer: string) =>
    ['a', 'a.b', 'a.*', 'a.>', 'a.b.c'].filter((one) => coversSubject(outer, one));
  expect(['a', 'a.b', 'a.*', 'a.>', 'a.*.>'].map(covered)).toEqual([
    ['a'],
    ['a.b'],
    ['a.b', 'a.*'],
    ['a.b', 'a.*', 'a.>', 'a.b.c'],
    ['a.b.c'],
  ]);
});

test('a grant that 0.10.0 can declare is hashed as that release does, so an upgrade revokes nothing', () => {
  const hashed = (values: Record<string, string[]>) =>
    JSON.stringify(hashedParts(grantFrom((part) => values[part] ?? [], 'default')));
  const released =
    '{"publish":["a"],"subscribe":[],"streams":[],"buckets":[],"readOnlyBuckets":[],"services":[]}';
  expect(hashed({ publish: ['a'] })).toBe(released);
  expect(hashed({ publish: ['a'], advisories: ['A'] })).toBe(released.replace('}', ',"advisories":["A"]}'));
});
