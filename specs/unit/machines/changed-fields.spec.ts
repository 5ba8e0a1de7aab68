// Deploys that add, remove, rename or retype the fields of a state or a context.
import { defineHandlers, defineKind, renameStates, upgradeState, withRetry } from 'troupe/actors';
import { assign, createMachine, forwardTo } from 'xstate';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { CHECKED_RELEASE } from '../../../schemas/custom/definition.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { startKinds } from '../../support/user-kinds.ts';

type Change = (data: any) => unknown;

/** The event `change` runs this function on the actor's data. */
let change: Change = () => {};
const changed = (data: object) => {
  const copy = JSON.parse(JSON.stringify(data));
  change(copy);
  return copy;
};
const machineOf = (context: unknown) =>
  createMachine({ context, on: { change: { actions: assign(({ context }) => changed(context)) } } } as any);

const SORTS = {
  handlers: {
    define: (state: object, upgrades: unknown[]) =>
      defineHandlers({
        kind: 'Wallet',
        state,
        upgrades,
        mutations: { change: ({ state }: any) => void change(state) },
      } as any),
  },
  machine: {
    define: (context: object, upgrades: unknown[]) =>
      defineKind({ kind: 'Wallet', machine: machineOf(context), upgrades } as any),
  },
  'child machine': {
    define(context: object, upgrades: unknown[]) {
      const config = {
        invoke: { id: 'child', src: 'child' },
        on: { change: { actions: forwardTo('child') } },
      };
      const machine = createMachine(config, { actors: { child: machineOf(() => context) } });
      return defineKind({ kind: 'Wallet', machine, upgrades } as any);
    },
  },
};

const REFUSED = 'a refusal';
const HARMLESS = expect.stringMatching(
  /^\{ name: "[^"]+", up: \(record\) => record, down: \(record\) => record \}$/,
);

/** The initial and the stored fields, the new initial fields, and the result. */
type Deploy = [before: object, stored: object, after: object, expected: object | typeof REFUSED];

const pairsOf = <T>(all: T[]) =>
  all.flatMap((one) => all.flatMap((other) => (one === other ? [] : [[one, other] as const])));

/** Places for one value. An entry is complete between two that have a group in common. */
const PLACES = [
  { groups: ['top', 'cents'], with: (value: number) => ({ cents: value }) },
  { groups: ['top'], with: (value: number) => ({ total: value }) },
  { groups: ['cents'], with: (value: number) => ({ balance: { cents: value } }) },
  { groups: ['cents'], with: (value: number) => ({ account: { euro: { cents: value } } }) },
  { groups: [] as string[], with: (value: number) => ({ count: 0, sum: value }) },
];

const VALUES = [
  { initial: 0, stored: 500, isNumber: true },
  { initial: '', stored: '500', isNumber: true },
  { initial: '', stored: 'vip' },
  { initial: false, stored: true },
  { initial: [], stored: ['vip'] },
];

const DEPLOYS: Deploy[] = [
  ...pairsOf(PLACES).map(([from, to]): Deploy => {
    const isCertain = from.groups.some((group) => to.groups.includes(group));
    return [from.with(0), from.with(500), to.with(0), isCertain ? to.with(500) : REFUSED];
  }),
  ...pairsOf(VALUES)
    .filter(([from, to]) => from.initial !== to.initial && to.stored !== 'vip')
    .map(([from, to]): Deploy => {
      const expected = from.isNumber && to.isNumber ? { value: to.stored } : REFUSED;
      return [{ value: from.initial }, { value: from.stored }, { value: to.initial }, expected];
    }),
  [{ cents: null }, { cents: '500' }, { cents: 0 }, { cents: 500 }],
  [{ zip: '' }, { zip: '007' }, { zip: 0 }, REFUSED],
  [{ cents: '0' }, { cents: '500' }, { total: 0 }, REFUSED],
  [{ debit: 0, credit: 0 }, { debit: 7, credit: 500 }, { totalCredit: 0, totalDebit: 0 }, REFUSED],
  [{ sum: { cents: '0' } }, { sum: { cents: '500' } }, { sum: { cents: 0 } }, { sum: { cents: 500 } }],
];

describe.each(Object.entries(SORTS))('%s', (_, { define }) => {
  async function start(initial: object) {
    const Wallet: any = define(initial, []);
    const { run, serve, api, service } = await startKinds(Wallet);
    let [running, replicas] = [service, 1];
    const add = (next: object, upgrades: unknown[] = []) =>
      serve(`s${++replicas}`, [define(next, upgrades) as any]);
    return {
      add,
      async deploy(next: object, upgrades?: unknown[]) {
        await run(running.stop());
        running = await add(next, upgrades);
      },
      /** Resolves to the changed data. */
      async apply(next: Change = () => {}, id = 'ada') {
        let result = '';
        change = (data) => {
          next(data);
          result = JSON.stringify(data);
        };
        await run(api.actor(Wallet, id).send({ type: 'change' } as never));
        return JSON.parse(result);
      },
      /** Leaves the definition as Troupe 0.11 does. */
      async forgetFields() {
        const name = 'wallets.actors.troupe.dev';
        const { metadata } = await run(api.get('customresourcedefinitions', name));
        const { fields: _fields, ...checked } = JSON.parse(metadata.annotations![CHECKED_RELEASE]!);
        const annotations = { [CHECKED_RELEASE]: JSON.stringify(checked) };
        await run(api.patch('customresourcedefinitions', name, { metadata: { annotations } }));
      },
    };
  }

  /** The entries that the error shows. */
  function entriesIn({ code, message }: any): string[] {
    expect(code).toBe('INVALID');
    return [...message.matchAll(/the entry `(.*?)`/g)].map(([, source]) => source);
  }

  const pasted = (source: string): unknown =>
    new Function('upgradeState', 'structuredClone', `return (${source})`)(upgradeState, (value: unknown) =>
      JSON.parse(JSON.stringify(value)),
    );
  const upgradeIn = (error: unknown) => pasted(entriesIn(error)[0]!);

  test.each(DEPLOYS)(
    'from %j with %j to %j, the printed entry gives %j',
    async (before, stored, after, expected) => {
      const { apply, deploy } = await start(before);
      await apply((data) => Object.assign(data, stored));
      const entries = entriesIn(await deploy(after).catch((error) => error));
      expect(entries).toHaveLength(1);
      const result = (async () => deploy(after, entries.map(pasted)).then(() => apply()))();
      if (expected === REFUSED) await expect(result).rejects.toThrow('still has the placeholder TODO_VALUE');
      else expect(await result).toEqual(expected);
    },
  );

  test('the printed entry has to suit every actor', async () => {
    const { apply, deploy } = await start({ zip: '' });
    for (const [id, zip] of Object.entries({ ada: '1', bob: 'SW1', eve: '2' }))
      await apply((data) => Object.assign(data, { zip }), id);
    const entries = entriesIn(await deploy({ zip: 0 }).catch((error) => error));
    expect(entries).toEqual([expect.stringContaining('TODO_VALUE')]);
  });

  test('a release starts once its placeholders are replaced', async () => {
    const { apply, deploy } = await start({ cents: 0 });
    await apply((data) => Object.assign(data, { cents: 500 }));
    const [entry] = entriesIn(await deploy({ count: 0, total: 0 }).catch((error) => error));
    const filled = entry!
      .replace('count = TODO_VALUE', 'count = 0')
      .replace(/([\w.]+)\.total = TODO_VALUE/, '$1.total = $1.cents');
    await expect(async () => deploy({ count: 0, total: 0 }, [pasted(filled)])).rejects.toThrow(
      'down still has',
    );
    const whole = filled.replace(/([\w.]+)\.cents = TODO_VALUE/, '$1.cents = $1.total');
    await deploy({ count: 0, total: 0 }, [pasted(whole)]);
    expect(await apply()).toEqual({ count: 0, total: 500 });
  });

  test('a release whose `down` throws is refused', async () => {
    const { apply, deploy } = await start({ cents: 0 });
    await apply();
    const upgrade = pasted('{ name: "convert", up: (record) => record, down: (record) => convert(record) }');
    await expect(deploy({ cents: 0 }, [upgrade])).rejects.toThrow(/`down` .* convert is not defined/);
  });

  test.each([
    [{ users: { root: 1 } }, { users: { admin: 1, ada: 2, root: 1 } }],
    [
      { users: {}, count: 0 },
      { users: { admin: 1, ada: 2 }, count: 0 },
    ],
  ])('other initial entries, as in %j, get the harmless entry first', async (after, expected) => {
    const { apply, deploy } = await start({ users: { admin: 1 } });
    await apply((data) => Object.assign(data.users, { ada: 2 }));
    const entries = entriesIn(await deploy(after).catch((error) => error));
    expect(entries).toEqual([HARMLESS, expect.stringContaining('TODO_VALUE')]);
    await deploy(after, [pasted(entries[0]!)]);
    expect(await apply()).toEqual(expected);
  });

  test.each([
    [{ cents: '0' }, { cents: 0 }, [HARMLESS]],
    [{ tags: '' }, { tags: [] }, [HARMLESS]],
    [{ cents: 0 }, { count: 0, total: 0 }, []],
  ])(
    'over a store of 0.11, %j to %j gets no conversion that is ready to paste',
    async (before, after, ready) => {
      const { apply, deploy, forgetFields } = await start(before);
      await apply().then(forgetFields);
      const entries = entriesIn(await deploy(after).catch((error) => error));
      expect(entries).toEqual([...ready, expect.stringContaining('TODO_VALUE')]);
    },
  );

  describe.each(['this release', '0.11'])('over a store of %s', (writer) => {
    test('an unchanged program starts, although an actor has other fields and types', async () => {
      const initial = { cents: 0, coupon: false, paid: 0, owner: null, users: { guest: 0 } };
      const { apply, deploy, forgetFields } = await start(initial);
      const odd = { cents: 'many', coupon: 'TEA', paid: { at: 3 }, owner: 7, users: { ada: 500 }, extra: 1 };
      await apply((data) => Object.assign(data, odd));
      if (writer === '0.11') await forgetFields();
      await deploy(initial);
      await deploy(initial);
      expect(await apply()).toEqual(odd);
    });

    test('a release needs no upgrade to add fields, to remove some, or to fill a null', async () => {
      const { apply, deploy, forgetFields } = await start({ cents: 0, old: 0, owner: null });
      await apply((data) => Object.assign(data, { cents: 500, owner: 'ada' }));
      if (writer === '0.11') await forgetFields();
      await deploy({ cents: 0, old: 0, owner: '', tip: 1 });
      await deploy({ cents: 0, owner: '', tip: 1 });
      expect(await apply()).toEqual({ cents: 500, old: 0, owner: 'ada', tip: 1 });
    });
  });

  test('a new nested field gets its initial value, and a deleted one stays deleted', async () => {
    const { apply, deploy } = await start({ stock: { tea: 1 }, limits: {} });
    await apply((data) => delete data.stock.tea);
    await deploy({ stock: { tea: 1, coffee: 2 }, limits: {} });
    await deploy({ stock: { tea: 1, coffee: 2 }, limits: { daily: { cents: 3 } } });
    expect(await apply()).toEqual({ stock: { coffee: 2 }, limits: { daily: { cents: 3 } } });
  });

  test.each([[{}], [{ cents: null }]])(
    'a release with %j does not hide a change of type',
    async (between) => {
      const { apply, deploy } = await start({ cents: '0' });
      await apply();
      await deploy(between);
      await expect(deploy({ cents: 0 })).rejects.toThrow('has changed its type from string to number');
    },
  );

  test('an upgrade that leaves the field as it is does not count', async () => {
    const { apply, deploy } = await start({ cents: 0, tags: [] });
    await apply();
    const upgrades = [renameStates({ up: { a: 'b' }, down: { b: 'a' } })];
    await expect(deploy({ sum: { cents: 0 }, tags: new Set() }, upgrades)).rejects.toThrow(
      /sum" in place of "(child\/)?cents".*\n.*tags" has changed its type from array to Set/,
    );
  });

  test('the upgrade that the error shows converts no missing value', async () => {
    const { apply, deploy } = await start({ code: 0, last: { code: 0 } });
    await apply();
    await apply((data) => Object.assign(data, { code: null, last: null }), 'bob');
    const upgrades: unknown[] = [];
    const next = { code: '', last: { code: '' } };
    for (const _field of ['code', 'last.code'])
      upgrades.push(upgradeIn(await deploy(next, [...upgrades]).catch((error) => error)));
    await deploy(next, upgrades);
    expect([await apply(), await apply(undefined, 'bob')]).toEqual([
      { code: '0', last: { code: '0' } },
      { code: null, last: null },
    ]);
  });

  test('without actors, a renaming is refused only while replicas run', async () => {
    const { add, deploy } = await start({ cents: 0 });
    await expect(add({ total: 0 })).rejects.toThrow('running replicas can still store it');
    await deploy({ total: 0 });
  });
});

test.each([
  [{ total: 0 }, { cents: 0 }],
  [{ cents: 0 }, { total: 0 }],
])('%j is refused if %j has started while it waited for a host', async (waiting, other) => {
  const define = (state: object): any => SORTS.handlers.define(state, []);
  const { world, run, serve, service } = await startKinds(define({ cents: 0 }));
  await run(service.stop());
  const own = world.of('s2');
  let hasHost = false;
  const mail: any = {
    request: (...args: Parameters<typeof own.bus.request>) =>
      hasHost ? own.bus.request(...args) : Promise.reject(new TroupeError('UNAVAILABLE', 'no responders')),
  };
  const options = { world: own, cluster: 'spec', name: 's2', definitions: [define(waiting)], mail };
  const result = startKindHosts(options).then(
    () => 'started',
    ({ message }) => message,
  );
  await world.clock.advance(2_000);
  await serve('s3', [define(other)]);
  hasHost = true;
  expect(await run(result)).toContain('running replicas can still store it');
});

test('a field that holds the whole input of a machine has no declared type', () => {
  const child = machineOf(({ input }: any) => ({ id: input, next: input + 1, cents: input.cents ?? 0 }));
  const machine = createMachine({}, { actors: { child, retried: withRetry(child as never) } });
  expect((defineKind({ kind: 'Order', machine }) as any).fields().types).toMatchObject({
    'child/id': '',
    'child/next': '',
    'child/cents': 'number',
    'retried/input': '',
  });
});
