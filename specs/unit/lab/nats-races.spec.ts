// How `sim nats` plans races, and compares a run with serial orders.
import fc from 'fast-check';
import { type Point, planFaults } from '../../../lab/nats/faults.ts';
import { settingsOf } from '../../../lab/nats/options.ts';
import { placeOf } from '../../../lab/nats/places.ts';
import { payloadOf } from '../../../lab/nats/protocol.ts';
import { Readers } from '../../../lab/nats/readers.ts';
import { Scope } from '../../../lab/nats/scope.ts';
import { candidatesOf, type Order, SerialOrders } from '../../../lab/nats/serial-orders.ts';

const resultsOf = (answers: readonly object[]) => ({
  entries: answers.map((answer, index) => ({
    place: placeOf(`answers.${index}`, 'A'),
    data: payloadOf(answer),
  })),
  writes: new Map(),
});

function compare(
  found: object[],
  program: (order: Order, isShifted: boolean) => object[],
  finished: Order = [],
) {
  const count = found.length;
  const undisturbed = [1, 2, 3].map(() => resultsOf(program([...found.keys()], false)));
  return new SerialOrders(undisturbed, new Scope(settingsOf({ command: ['x'] }))).compare(
    resultsOf(found),
    candidatesOf({ count, start: 0, end: count, isBurst: true, finished }),
    { run: async (...args) => resultsOf(program(...args)), isRace: true, parallel: 2 },
  );
}

const tickets = (...all: number[]) => all.map((ticket) => ({ ticket }));
const counter = (order: Order) => tickets(...order.map((_, index) => order.indexOf(index)));

test('tickets pass exactly if one order gives all of them, whatever their random codes and sequences', async () => {
  const drawn = fc.oneof(
    fc.array(fc.nat(3), { minLength: 2, maxLength: 4 }),
    fc.shuffledSubarray([0, 1, 2, 3], { minLength: 4 }),
  );
  let code = 0;
  const property = fc.asyncProperty(drawn, fc.boolean(), async (all, hasSequence) => {
    const answer = (ticket: number, seq: number) => ({ ticket, code: code++, ...(hasSequence && { seq }) });
    const { differences, isUndecided = false } = await compare(all.map(answer), (order, isShifted) =>
      counter(order).map(({ ticket }) => answer(ticket, ticket + (isShifted ? 100 : 0))),
    );
    expect([differences.length === 0, isUndecided]).toEqual([
      `${all.toSorted()}` === `${[...all.keys()]}`,
      false,
    ]);
  });
  await fc.assert(property, { seed: 1, numRuns: 30 });
});

test('names the nearest order, and the difference from it', async () => {
  expect((await compare(tickets(2, 0, 9), counter)).differences).toMatchObject([
    { message: 'ticket has 9, but 1 without faults in the nearest serial order (messages 2, 3, 1)' },
  ]);
});

test('too many orders leave a run undecided, unless a likely order matches or all end alike', async () => {
  const order = [3, 0, 4, 2, 1];
  expect((await compare(counter(order), counter)).isUndecided).toBe(true);
  expect(await compare(counter(order), counter, order)).toEqual({ differences: [] });
  expect(await compare(tickets(1, 1, 1, 1, 2), () => tickets(1, 1, 1, 1, 1))).toMatchObject({
    differences: [{ object: 'stream A answers.4' }],
    isUndecided: false,
  });
});

test('a field on which all tried orders agree fails a run with too many orders', async () => {
  const answers = (total: number, last?: number) => Array(5).fill({ total, last });
  const { differences, isUndecided } = await compare(answers(1, 4), (order) => answers(5, order.at(-1)));
  expect([differences[0]!.message, isUndecided]).toEqual([
    expect.stringContaining('total has 1, but 5'),
    false,
  ]);
});

test('a ticket that is derived from a sequence must stay unique', async () => {
  const { differences } = await compare(tickets(0, 0), (order, isShifted) =>
    counter(order).map(({ ticket }) => ({ ticket: ticket + (isShifted ? 100 : 0) })),
  );
  expect(differences).toMatchObject([{ message: expect.stringContaining('ticket has 0, but 1') }]);
});

test('a held message moves only among those that were sent meanwhile', () => {
  const { orders } = candidatesOf({ count: 5, start: 1, end: 4, isBurst: false, finished: [] });
  expect(orders.map((order) => order.join(''))).toEqual(['01234', '02314', '02134']);
});

test.each<[string, number[]]>([
  ['get:a put:a, get:b, get:a', [3]],
  ['get:a put:a, put:a, get:*, list, get:a', [2, 3, 4]],
  ['list put:a, list', [2]],
  ['put:a get:a, get:a', []],
])('the messages "%s" race at the steps %j', (text, rivals) => {
  const points = text.split(', ').flatMap((message, index) =>
    message.split(' ').map((id): Point => {
      const [verb, key] = id.split(':') as [Point['verb'], string?];
      return {
        id,
        verb,
        step: index + 1,
        noun: '',
        hasStream: true,
        place: placeOf(key ? `$KV.b.${key}` : 'KV_b', 'KV_b'),
      };
    }),
  );
  const faults = planFaults(points, Array(6).fill({ isShared: true, isStored: true }), new Set());
  expect(faults.flatMap(({ rivalStep }) => rivalStep ?? [])).toEqual(rivals);
});

test('only a new consumer of the same stream replaces that of a dead process', () => {
  const readers = new Readers();
  const dead = { ending: 'exited' };
  const running = { ending: undefined };
  for (const name of ['A/old', 'A/shared']) readers.add(name, dead);
  for (const name of ['A/shared', 'B/new']) readers.add(name, running);
  expect(readers.isReplaced('A/old')).toBe(false);
  readers.add('A/new', running);
  expect(['A/old', 'A/shared'].map((name) => readers.isReplaced(name))).toEqual([true, false]);
});

test.each(['outage:', 'outage:soon', 'outage:0s'])('refuses the fault %s', (fault) => {
  expect(() => settingsOf({ command: ['x'], only: [fault] })).toThrow('positive duration');
});
