// A callback that outlives its handler or mutation is reported, and does not end the process.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { defineHandlers, serve } from '../../../library/actors/index.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

function runProgram(...args: string[]) {
  const hook = join(__dirname, '../../support/typescript-hook.cjs');
  const options = { encoding: 'utf8', env: process.env } as const;
  return spawnSync(process.execPath, [hook, './late-scope-process.ts', ...args], options);
}

test('the error of a late use can be caught, and does not end the process otherwise', () => {
  expect(runProgram()).toMatchObject({ status: 0, stdout: 'caught GONE\nUnawaitedCall, 0 listeners\n' });
});

test.each(['a rejection', 'an exception'])('%s of a bug at the same moment still ends the process', (bug) => {
  expect(runProgram(bug)).toMatchObject({ status: 1, stderr: expect.stringContaining(`Error: ${bug}`) });
});

describe.each(['handlers', 'mutations'])('a late write to the state of %s', (sort) => {
  const initial = {
    sum: 0,
    paid: [{ cents: 1 }],
    byId: new Map([['a', { n: 1 }]]),
    at: new Date(0),
    tags: new Set(),
  };
  const DEFAULTS = { limits: [1] };
  /** Each takes what a callback would keep, and returns its write. */
  const WRITES: Record<string, (state: any) => () => unknown> = {
    'a field': (state) => () => (state.sum += 1),
    'a new field': (state) => () => (state.receipt = 'r'),
    'a list':
      ({ paid }) =>
      () =>
        paid.pop(),
    'an item':
      ({ paid: [item] }) =>
      () =>
        (item.cents = 2),
    'a new item':
      ({ paid }) =>
      () =>
        (paid[1] = {}),
    'a Map':
      ({ byId }) =>
      () =>
        byId.delete('a'),
    'a value of a Map':
      ({ byId }) =>
      () =>
        (byId.get('a').n += 1),
    'a Set':
      ({ tags }) =>
      () =>
        tags.add(1),
    'a Date':
      ({ at }) =>
      () =>
        at.setTime(1),
    'an assigned object': (state) => () => state.settings.limits.push(2),
  };

  test('throws also in a large state', async () => {
    let late: any;
    const state = { items: Array.from({ length: 500 }, () => ({ isDone: false })) };
    const pay = (scope: any) => {
      late = scope.state.items;
    };
    const Shop: any = defineHandlers({ kind: 'Shop', state, [sort]: { pay } } as any);
    await using app = await serve({ kinds: [Shop], time: 'virtual', logger });
    await Shop.of(app, 'a').pay();
    expect(() => late.push({})).toThrow('cannot change its state');
    expect(() => Object.assign(late[499], { isDone: true })).toThrow('read only');
  });

  test('leaves values that a later call can store', async () => {
    let kept: any;
    const pay = ({ state }: any) => {
      state.former = kept;
      kept ??= state;
    };
    const queries = { read: ({ state }: any) => state };
    const Shop: any = defineHandlers({ kind: 'Shop', state: initial, [sort]: { pay }, queries } as any);
    await using app = await serve({ kinds: [Shop], time: 'virtual', logger });
    await Shop.of(app, 'a').pay();
    await Shop.of(app, 'a').pay();
    const { former, ...own } = await Shop.of(app, 'a').read();
    expect(former).toEqual(own);
    expect(Object.prototype.toString.call(kept.paid)).toBe('[object Array]');
  });

  test('throws and is reported in every run, and a late read still works', async () => {
    const states: any[] = [];
    const writes: (() => unknown)[] = [];
    const pay = ({ state, timers }: any, name: string) => {
      state.settings = DEFAULTS;
      timers.cancel('none');
      states.push(state);
      writes.push(WRITES[name]!(state));
    };
    const read = ({ state }: any) => state;
    const Shop: any = defineHandlers({
      kind: 'Shop',
      state: initial,
      [sort]: { pay },
      queries: { read },
    } as any);
    const onError = jest.fn();
    await using app = await serve({ kinds: [Shop], time: 'virtual', logger, onError });
    for (const name of Object.keys(WRITES)) await Shop.of(app, 'a').pay(name);
    const stored = await Shop.of(app, 'a').read();
    for (const write of writes) expect(write).toThrow('"pay" cannot change its state after it has returned');
    await app.advance('1s');
    expect(onError.mock.calls).toMatchObject(writes.map(() => [{ code: 'GONE' }, { name: 'pay' }]));
    expect(await Shop.of(app, 'a').read()).toEqual(stored);
    expect(structuredClone(states[0])).toEqual(structuredClone({ ...initial, settings: DEFAULTS }));
    expect(states[0].paid.map(({ cents }: any) => cents)).toEqual([1]);
    // The program's own objects stay as they were.
    expect([DEFAULTS.limits.push(2), DEFAULTS.limits.pop(), Object.isFrozen(initial.paid)]).toEqual([
      2,
      2,
      false,
    ]);
  });
});
