// Deploys that add, remove, rename or retype the fields of a state or a context.
import { defineHandlers, defineKind, renameStates, upgradeState } from 'troupe/actors';
import { assign, createMachine, forwardTo } from 'xstate';
import { CHECKED_RELEASE } from '../../../schemas/custom/definition.ts';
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

  /** The entry that the error shows. */
  function upgradeIn({ code, message }: any): unknown {
    expect(code).toBe('INVALID');
    const [, source] = /an entry such as `(.*?)`/.exec(message)!;
    return new Function('upgradeState', 'structuredClone', `return (${source})`)(
      upgradeState,
      (value: unknown) => JSON.parse(JSON.stringify(value)),
    );
  }

  describe.each(['this release', '0.11'])('over a store of %s', (writer) => {
    test.each([
      [{ cents: 0 }, { cents: 500 }, { total: 0 }, { total: 500 }],
      [{ cents: '0' }, { cents: '500' }, { cents: 0 }, { cents: 500 }],
      [{ sum: { cents: 0 } }, { sum: { cents: 500 } }, { sum: { total: 0 } }, { sum: { total: 500 } }],
      [{ sum: { cents: '0' } }, { sum: { cents: '500' } }, { sum: { cents: 0 } }, { sum: { cents: 500 } }],
    ])(
      '%j is refused until it has the upgrade that the error shows',
      async (before, stored, after, expected) => {
        const { apply, deploy, forgetFields } = await start(before);
        await apply((data) => Object.assign(data, stored));
        if (writer === '0.11') await forgetFields();
        const upgrade = upgradeIn(await deploy(after).catch((error) => error));
        await deploy(after, [upgrade]);
        expect(await apply()).toEqual(expected);
      },
    );

    test('an unchanged program starts, although an actor has other fields and types', async () => {
      const initial = { cents: 0, owner: null, stock: { tea: 1 }, step: { name: 'new', since: 0 } };
      const { apply, deploy, forgetFields } = await start(initial);
      const odd = { cents: 'many', owner: 7, stock: { coffee: 2 }, step: { name: 'paid', at: 3 }, extra: 1 };
      await apply((data) => Object.assign(data, odd));
      if (writer === '0.11') await apply(undefined, 'bob').then(forgetFields);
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

  test('a field that is renamed and has another type needs both conversions', async () => {
    const { apply, deploy } = await start({ cents: '500' });
    await apply();
    const upgrades: unknown[] = [];
    for (const _problem of ['name', 'type'])
      upgrades.push(upgradeIn(await deploy({ total: 0 }, [...upgrades]).catch((error) => error)));
    await deploy({ total: 0 }, upgrades);
    expect(await apply()).toEqual({ total: 500 });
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
