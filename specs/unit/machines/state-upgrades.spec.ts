// What the functions of a user's upgrade get, and what is kept of the values that they drop.
import { upgradeState } from 'troupe/actors';
import { keepingValues, toJson } from '../../../actors/machines/index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';

const asStored = (value: unknown) => JSON.parse(JSON.stringify(value));
const recordOf = (state: object, actor = {}): any => ({
  object: {},
  actor: { ...actor, context: { state: toJson(state, 'state', () => {}), results: [] } },
});

test('upgradeState infers both types from `up`, and converts dates and sets', () => {
  const { up, down } = upgradeState({
    name: 'convert',
    up: ({ at }: { at: Date }) => ({ times: new Set([at.getTime()]) }),
    down: ({ times }) => ({ at: new Date(Math.max(...times)) }),
  });
  const older = recordOf({ at: new Date(5) });
  expect(up(older)).toEqual(recordOf({ times: new Set([5]) }));
  expect(down(up(older))).toEqual(older);
  // @ts-expect-error `down` must return the former state.
  upgradeState({ name: 'convert', up: ({ a }: { a: number }) => ({ b: a }), down: ({ b }) => ({ c: b }) });
});

test('upgradeState names a function that is missing, or returns no state', () => {
  expect(() => upgradeState({ name: 'convert', up: () => ({}) } as never)).toThrow(/upgradeState.*down/);
  for (const up of [() => {}, async () => ({})])
    expect(() => upgradeState({ name: 'convert', up, down: up } as never).up(recordOf({}))).toThrow(
      'up must return the state',
    );
});

test('any state outlasts a round trip through two upgrades that lose data', () => {
  const random = seededRandom('kept');
  const anyValue = (depth: number): unknown =>
    depth > 0 && random.below(2)
      ? stateOf(depth - 1)
      : [0, null, 'a', [1], new Date(3), new Set([2])][random.below(6)];
  const stateOf = (depth: number): object =>
    Object.fromEntries(
      ['a', 'b', 'constructor'].filter(() => random.below(3)).map((name) => [name, anyValue(depth)]),
    );
  const replacing = (fields: object) => (state: object) => ({ ...state, ...fields });
  for (let round = 0; round < 200; round += 1) {
    const [first, second] = [0, 1].map((index) =>
      keepingValues(
        upgradeState({ name: 'convert', up: replacing(stateOf(2)), down: replacing(stateOf(2)) }),
        index,
      ),
    );
    const record = recordOf(stateOf(2));
    const { actor } = second!.up(first!.up(asStored(first!.down(second!.down(record)))));
    expect(asStored(actor.context)).toEqual(asStored(record.actor.context));
    expect(actor.outgoing?.kept).toBeUndefined();
  }
});

test('a change by the earlier release replaces only the value that derives from it', () => {
  const upgrade = upgradeState({
    name: 'convert',
    up: ({ euros }: { euros: number }) => ({ price: { cents: euros * 100 } }),
    down: ({ price }) => ({ euros: Math.round(price.cents / 100) }),
  });
  const { up, down } = keepingValues(upgrade, 0);
  const older = down(recordOf({ price: { cents: 150, note: 'sale' } }));
  expect(older.actor.context.state).toEqual({ euros: 2 });
  expect(up(recordOf({ euros: 7 }, older.actor)).actor.context.state).toEqual({
    price: { cents: 700, note: 'sale' },
  });
});

test("a field that `down` drops from a child machine's context returns with `up`", () => {
  const withChild = (context: object): any =>
    recordOf({}, { machine: { actors: { 1: { context }, 2: {} } } });
  const onChild = (convert: (context: any) => object) => (record: any) => ({
    ...record,
    actor: {
      ...record.actor,
      machine: withChild(convert(record.actor.machine.actors[1].context)).actor.machine,
    },
  });
  const upgrade = {
    name: 'tip',
    up: onChild(({ cents }) => ({ cents, tip: 0 })),
    down: onChild(({ cents }) => ({ cents })),
  };
  const { up, down } = keepingValues(upgrade, 0);
  const older = asStored(down(withChild({ cents: 5, tip: 2 })));
  expect(older.actor.machine.actors[1].context).toEqual({ cents: 5 });
  older.actor.machine.actors[1].context.cents = 7;
  const { context, machine } = up(older).actor;
  expect({ context, machine }).toEqual(withChild({ cents: 7, tip: 2 }).actor);
});
