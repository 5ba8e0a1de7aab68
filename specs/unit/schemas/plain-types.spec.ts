// `Plain<T>` describes what `plainJson` returns. The compiler checks the annotations and return types in this file.
import { type Plain, plainJson } from '../../../schemas/custom/tagged-values.ts';

const plain = <T>(value: T) => plainJson(value) as unknown as Plain<T>;

type Json = string | number | boolean | null | Json[] | { [field: string]: Json };
type Frozen = string | readonly Frozen[] | { readonly [field: string]: Frozen };
type Sum = number | ['+', Sum, Sum];
type Nested<Leaf> = Leaf | Nested<Leaf>[];
interface Thread<Time> {
  at: Time;
  replies: Thread<Time>[];
}

test('a recursive type of JSON stays what it is', () => {
  const given: { json: Json; frozen: Frozen; sum: Sum } = {
    json: [{ a: [1] }],
    frozen: ['a'],
    sum: ['+', 1, 2],
  };
  const copy: typeof given = plain(given);
  expect(copy).toEqual(given);
});

test('a Date is a string at every level of a recursive type', () => {
  const at = new Date(0);
  const thread: Thread<string> = plain<Thread<Date>>({ at, replies: [{ at, replies: [] }] });
  const nested: Nested<string> = plain<Nested<Date>>([[at]]);
  expect([thread.replies[0]!.at, nested]).toEqual([at.toJSON(), [[at.toJSON()]]]);
});

test('generic code gets its type parameter back', () => {
  const whole = <T>(value: T): T => plain(value);
  const field = <T>(value: T): T => plain({ value }).value;
  const list = <T>(items: T[]): T[] => plain({ items }).items;
  const pair = <T>(both: [string, T]): [string, T] => plain(both);
  const optional = <T>(box: { value?: T | null }): typeof box => plain(box);
  const table = <Key extends string, T>(rows: Record<Key, T>): Record<Key, T> => plain({ rows }).rows;
  const id = <T extends { id: string }>(value: T): string => plain({ value }).value.id;
  const time = <T>(value: T): string => plain({ value, at: new Date(0) }).at;
  expect([
    whole(1),
    field(1),
    list([1]),
    pair(['a', 1]),
    optional({}),
    table({ a: 1 }),
    id({ id: 'a' }),
    time(1),
  ]).toEqual([1, 1, [1], ['a', 1], {}, { a: 1 }, 'a', new Date(0).toJSON()]);
});

test('the values that JSON lacks have the type of their plain form', () => {
  const copy = plain({
    map: new Map([['a', 1n]]),
    set: new Set([2n]),
    pair: [3n, 4] as [bigint?, number?],
    big: 5n,
  });
  const typed: { map: [string, string][]; set: string[]; pair: [string?, number?]; big: string } = copy;
  // @ts-expect-error
  copy.big satisfies bigint;
  expect(typed).toEqual({ map: [['a', '1']], set: ['2'], pair: ['3', 4], big: '5' });
});
