// Format 5 stores a repeated value once, and decodes to the record of format 4.

import { SHARING_LIMITS, sharedFormOf } from '../../../actors/machines/record/repeated-values.ts';
import { showStored, toJson } from '../../../actors/machines/xstate/json.ts';
import { decodeRecord, encodeRecord, encodeShared } from '../../../actors/runtime/store/record/record.ts';
import { sharedText } from '../../../actors/runtime/store/record/shared-values.ts';
import { encode } from '../../../messaging/envelope.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { injectLimits } from '../../support/limits.ts';

const recordOf = (status: unknown, context: unknown, actors?: object, version?: number): any => ({
  object: { metadata: { name: 'a' }, status },
  actor: { value: 'a', context, machine: actors && { actors }, version },
});
const shared = (record: any, maxBytes = 1e6) => {
  const json = JSON.stringify(record.object);
  const form = sharedFormOf(record, json.length);
  return form && encodeShared(record, form, json, maxBytes);
};
const plain = (value: unknown) =>
  JSON.parse(JSON.stringify(value ?? 0), (_, part) => (part?.$troupe ? part.value : part));
const history = Array.from({ length: 100 }, (_, at) => ({ text: `${at}`.padEnd(200) }));

test('random records decode to the same text, without common parts', () => {
  injectLimits(SHARING_LIMITS, { minBytes: 12 });
  const random = seededRandom(5);
  const pick = (all: any[]) => all[random.below(all.length)];
  let count = 0;
  for (let round = 0; round < 400; round++) {
    const pool: any[] = [null, undefined, 1, 'é'.repeat(20), new Date(0), new Date(1)];
    const some = () => Array.from({ length: random.below(4) }, () => pick(pool));
    const makers = [
      some,
      () => ({ $troupe: pick(['Date', 'Set']), value: pick(pool) }),
      () => Object.fromEntries(some().map((one) => [pick(['a', 'b', '0', '__proto__', 'toJSON']), one])),
      () => [pick(pool), some()].flat(),
      () => JSON.parse(JSON.stringify(pick(pool) ?? 0)),
      () => Object.fromEntries(Object.entries(pick(pool.slice(4)) ?? {}).reverse()),
    ];
    while (pool.length < 16) pool.push(pick(makers)());
    const one = () => pick(pool.slice(9));
    const context = one();
    const actors = { 0.5: { input: one(), context: one() }, 1: { input: one() } };
    const record = recordOf({ a: pick([one(), plain(context)]) }, context, actors, pick([undefined, 3]));
    const id = pick(['', 'a', 'a ']);
    Object.assign(record.actor, { applied: id, event: { id }, visits: { a: { count: random.below(2) } } });
    const text = JSON.stringify(record);
    const value = shared(record);
    expect(JSON.stringify(record)).toBe(text);
    if (!value) continue;
    count += 1;
    const seen: unknown[] = [];
    const note = (_: string, part: unknown) => {
      if (part && typeof part === 'object') seen.push(part);
      return part;
    };
    expect(JSON.stringify(decodeRecord(value, 'key'), note)).toBe(text);
    expect(new Set(seen).size).toBe(seen.length);
  }
  expect(count).toBeGreaterThan(150);
});

test.each([
  ['the default status', recordOf({ context: { history } }, { history })],
  [
    'the state of handlers',
    recordOf({ state: { history } }, { state: structuredClone({ history }), results: [] }),
  ],
  ['a context with a Date', recordOf({ context: { history, at: '' } }, { history, at: { $troupe: 'Date' } })],
  [
    'an input with one more item',
    recordOf({}, { history }, { 1: { input: { messages: [...history, 'x'] } } }),
  ],
  [
    'the input of an attempt',
    recordOf({}, {}, { 1: { context: { input: history } }, 2: { input: history } }),
  ],
])('%s is stored once', (_, record) => {
  expect(shared(record)!.length).toBeLessThan(encode(history).length + 400);
});

test('a context with a Date in each item is stored once', () => {
  const items = history.map((item, at) => ({
    ...item,
    at: new Date(at),
    seen: new Map([[1n, new Set([at])]]),
  }));
  const context = toJson({ items }, '', () => {});
  const record = recordOf(showStored({ context }), context);
  expect(shared(record)!.length).toBeLessThan(1.1 * encode(record.object).length);
  expect(JSON.stringify(decodeRecord(shared(record)!, 'key'))).toBe(JSON.stringify(record));
});

test('a small record keeps format 4, and so does one that a rollback could not store', () => {
  expect(shared(recordOf({ context: history.slice(0, 15) }, history.slice(0, 15)))).toBeUndefined();
  const record = recordOf({ context: history }, history);
  expect(shared(record, encodeRecord(record).length - 1)).toBeUndefined();
});

test('a reference to a missing value is an error', () => {
  const stored = JSON.parse(Buffer.from(shared(recordOf({ context: history }, history))!).toString());
  stored.object.status = {};
  expect(() => decodeRecord(encode(stored), 'key')).toThrow(
    '"key" is damaged: it has no object.status.context',
  );
});

test('the markers of format 5 are those that 0.5.0 writes', () => {
  const text =
    '{"object":{"metadata":{},"status":{"n":1}},"actor":{"context":null,"applied":"b ","createdBy":"a ","event":{"id":"b "},' +
    '"outbox":{"id":"b "},"visits":{"open":{"count":-2},"shut":{"count":0}},"version":501,"requests":"format 5"},' +
    '"shared":[[["actor","context"],["object","status"]]]}';
  const record = decodeRecord(Buffer.from(text), 'key');
  expect(record.actor).toEqual({
    context: { n: 1 },
    applied: 'b',
    createdBy: 'a',
    event: { id: 'b' },
    outbox: { id: 'b' },
    visits: { open: { count: 2 }, shut: { count: 0 } },
  });
  const form: any = { actor: { ...record.actor, context: null }, shared: JSON.parse(text).shared };
  expect(sharedText(JSON.stringify(record.object), form)).toBe(text);
});
