// How `sim nats` plans races, and compares a run with serial orders.
import fc from 'fast-check';
import { type Point, planFaults, sampleFaults } from '../../../lab/nats/faults.ts';
import { settingsOf } from '../../../lab/nats/options.ts';
import { placeOf } from '../../../lab/nats/places.ts';
import { payloadOf } from '../../../lab/nats/protocol.ts';
import { driverRace, mayMixOrders } from '../../../lab/nats/races.ts';
import { Readers } from '../../../lab/nats/readers.ts';
import { isClearError } from '../../../lab/nats/replies.ts';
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
  program: (order: Order, isShifted: boolean) => object[] | undefined,
  finished: Order = [],
  mayMix = false,
  isChecked = false,
) {
  const count = found.length;
  const undisturbed = [1, 2, 3].map(() => resultsOf(program([...found.keys()], false)!));
  const run = async (order: Order, isShifted: boolean) => {
    const answers = program(order, isShifted);
    return answers && resultsOf(answers);
  };
  return new SerialOrders(undisturbed, new Scope(settingsOf({ command: ['x'] }))).compare(
    resultsOf(found),
    candidatesOf({ count, start: 0, end: count, isBurst: true, finished }),
    { run, isRace: true, parallel: 2, mayMix, isChecked },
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

test('a run is undecided if no other order finishes', async () => {
  const { isUndecided } = await compare(tickets(1, 0), (order) => (order[0] ? undefined : counter(order)));
  expect(isUndecided).toBe(true);
});

test('a mix of orders is a gap only for separate keys, and only if it keeps what all orders agree on', async () => {
  // The invoice number is the subject, so each subject has the same parcel in every order.
  const program = (order: Order) => order.map((id, parcel) => ({ id, parcel }));
  const gapOf = async (parcels: number[], mayMix: boolean) =>
    (
      await compare(
        parcels.map((parcel, id) => ({ id, parcel })),
        program,
        [],
        mayMix,
      )
    ).gap;
  expect(await gapOf([1, 0], true)).toContain('separate keys');
  expect([await gapOf([1, 0], false), await gapOf([0, 0], true)]).toEqual([undefined, undefined]);
});

test.each([true, false])('a passing check settles a mix of two counters (in NATS: %s)', async (mayMix) => {
  const program = (order: Order) => counter(order).map(({ ticket }) => ({ ticket, parcel: ticket }));
  const mix = [1, 0].map((parcel, ticket) => ({ ticket, parcel }));
  expect(await compare(mix, program, [], mayMix, true)).toEqual({ differences: [] });
  expect((await compare(mix, program, [], mayMix)).differences).not.toEqual([]);
});

test('a passing check does not excuse a ticket that is given out twice', async () => {
  expect((await compare(tickets(0, 0), counter, [], false, true)).differences).not.toEqual([]);
});

test.each([
  [{ error: 'wrong last sequence' }, true],
  [{ error: 'taken' }, false],
  [{ holder: 'errol' }, false],
])('the reply %j is clearly an error: %s', (reply, isError) => {
  const [found, ...expected] = resultsOf([reply, { holder: 'ada' }, { error: 'taken' }]).entries;
  expect(isClearError(found!, expected, payloadOf({ editor: 'errol' }))).toBe(isError);
});

test('a held message moves only among those that were sent meanwhile', () => {
  const { orders } = candidatesOf({ count: 5, start: 1, end: 4, isBurst: false, finished: [] });
  expect(orders.map((order) => order.join(''))).toEqual(['01234', '02314', '02134']);
});

const steps = Array(6).fill({ isShared: true, isStored: true });
const pointsOf = (text: string) =>
  text.split(', ').flatMap((message, index) =>
    message.split(' ').map((id): Point => {
      const [verb, key, condition] = id.split(':') as [Point['verb'], string?, string?];
      return {
        id: `${id}:${index + 1}`,
        verb,
        step: index + 1,
        noun: '',
        hasStream: true,
        isConditional: condition === 'if',
        place: placeOf(key ? `$KV.b.${key}` : 'KV_b', 'KV_b'),
      };
    }),
  );

test.each([
  ['get:a put:a:if get:b put:b:if get:own put:own, get:a get:b', true],
  ['get:a put:a:if get:b put:b:if get:c put:c, get:a get:b get:c', false],
  ['get:a put:a:if put:a:if put:own:if, get:a', false],
  ['get:a put:a:if, get:b put:b:if, get:a get:b', false],
])('the messages "%s" may mix orders: %s', (text, mayMix) => {
  expect(mayMixOrders(pointsOf(text), steps)).toBe(mayMix);
});

test.each([
  ['get:a put:a get:a', true],
  ['get:a put:a:if get:a', false],
  ['get:a put:a get:b put:b', false],
])('the work "%s" for a driver can race: %s', (text, canRace) => {
  expect(driverRace(pointsOf(text), [{}, { isDriver: true }]) !== undefined).toBe(canRace);
});

test('races do not change which other faults a seed prefers, and come before any second fault of a type', () => {
  const faults = planFaults(pointsOf('get:a put:a, get:a put:a, get:a put:a'), steps, new Set());
  const others = (all: typeof faults) => all.filter(({ rivalStep }) => !rivalStep);
  const types = new Set(faults.map(({ type }) => type)).size;
  for (let count = 1; count <= faults.length; count++) {
    const kept = others(sampleFaults(faults, count, count));
    expect(kept).toEqual(sampleFaults(others(faults), kept.length, count));
    expect(kept.length < count).toBe(count > types);
  }
});

test.each<[string, number[]]>([
  ['get:a put:a, get:b, get:a', [3]],
  ['get:a put:a, put:a, get:*, list, get:a', [2, 3, 4]],
  ['list put:a, list', [2]],
  ['put:a get:a, get:a', []],
])('the messages "%s" race at the steps %j', (text, rivals) => {
  const faults = planFaults(pointsOf(text), steps, new Set());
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

test.each(['outage:', 'outage:soon', 'outage:0s', 'outage:999h'])('refuses the fault %s', (fault) => {
  expect(() => settingsOf({ command: ['x'], only: [fault] })).toThrow('positive duration');
});
