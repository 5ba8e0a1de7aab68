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

/** The initial and the stored fields, the new initial fields, and the result. */
type Deploy = [before: object, stored: object, after: object, expected: object | typeof REFUSED];

const pairsOf = <T>(all: T[]) =>
  all.flatMap((one) => all.flatMap((other) => (one === other ? [] : [[one, other] as const])));

/** Places for one value. An entry is complete between two at the top. */
const PLACES = [
  { isTop: true, with: (value: number) => ({ cents: value }) },
  { isTop: true, with: (value: number) => ({ total: value }) },
  { isTop: false, with: (value: number) => ({ balance: { cents: value } }) },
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
    const isCertain = from.isTop && to.isTop;
    return [from.with(0), from.with(500), to.with(0), isCertain ? to.with(500) : REFUSED];
  }),
  ...pairsOf(VALUES)
    .filter(([from, to]) => from.initial !== to.initial && to.stored !== 'vip')
    .map(([from, to]): Deploy => {
      const expected = from.isNumber && to.isNumber ? { value: to.stored } : REFUSED;
      return [{ value: from.initial }, { value: from.stored }, { value: to.initial }, expected];
    }),
  [{ cents: null }, { cents: '500' }, { cents: 0 }, { cents: 500 }],
  [{ items: null }, {}, { items: [] }, { items: [] }],
  [{ last: { items: null } }, {}, { last: { items: [1] } }, { last: { items: [1] } }],
  [{ since: null }, {}, { since: new Date(0) }, REFUSED],
  [{ since: null }, { since: 5 }, { startedAt: null }, { startedAt: 5 }],
  [{}, { since: 5 }, { startedAt: undefined }, { startedAt: 5 }],
  [{}, { 'a.b': 5 }, { total: 0 }, { total: 5 }],
  [{}, { since: '5' }, { since: 0 }, { since: 5 }],
  [
    { sum: { cents: 0 } },
    { sum: { cents: 5 } },
    { sum: { total: 0 }, tip: 1 },
    { sum: { total: 5 }, tip: 1 },
  ],
  [{ sum: { cents: 0 } }, { sum: { cents: 5 } }, { all: { total: 0 } }, REFUSED],
  [{ cents: 0 }, { cents: 5 }, { count: 0, sum: 0 }, REFUSED],
  [{ zip: '' }, { zip: '007' }, { zip: 0 }, REFUSED],
  [{ cents: '0' }, { cents: '500' }, { total: 0 }, REFUSED],
  [{ debit: 0, credit: 0 }, { debit: 7, credit: 500 }, { totalCredit: 0, totalDebit: 0 }, REFUSED],
  [{ sum: { cents: '0' } }, { sum: { cents: '500' } }, { sum: { cents: 0 } }, { sum: { cents: 500 } }],
];

describe.each(Object.entries(SORTS))('%s', (sort, { define }) => {
  async function start(initial: object) {
    const Wallet: any = define(initial, []);
    const { run, serve, api, service } = await startKinds(Wallet);
    let [running, replicas] = [service, 1];
    const add = (next: object, upgrades: unknown[] = []) =>
      serve(`s${++replicas}`, [define(next, upgrades) as any]);
    return {
      add,
      stop: () => run(running.stop()),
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
      /** Leaves the definition as an earlier release of Troupe does. */
      async writtenBy(writer: string) {
        if (writer === 'this release') return;
        const name = 'wallets.actors.troupe.dev';
        const { metadata } = await run(api.get('customresourcedefinitions', name));
        const checked = JSON.parse(metadata.annotations![CHECKED_RELEASE]!);
        const { sources: _sources, isChecked: _isChecked, ...fields } = checked.fields;
        checked.fields = writer === '0.12' ? fields : undefined;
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
    new Function('upgradeState', `return (${source})`)(upgradeState);
  const upgradeIn = (error: unknown) => pasted(entriesIn(error)[0]!);

  test.each(DEPLOYS)(
    'from %j with %j to %j, the printed entry gives %j',
    async (before, stored, after, expected) => {
      // A child machine's initial value is not printed.
      if (sort === 'child machine' && JSON.stringify(after).includes('items')) expected = REFUSED;
      const { apply, deploy } = await start(before);
      await apply((data) => Object.assign(data, stored));
      const entries = entriesIn(await deploy(after).catch((error) => error));
      const result = (async () => deploy(after, [pasted(entries[0]!)]).then(() => apply()))();
      if (expected === REFUSED) await expect(result).rejects.toThrow('still has the placeholder TODO_VALUE');
      else expect(await result).toEqual(expected);
    },
  );

  if (sort === 'machine')
    test('the printed entry does not change a status that shares its value with the context', async () => {
      const { apply, deploy } = await start({ cents: 0 });
      await apply();
      const { down }: any = upgradeIn(await deploy({ total: 0 }).catch((error) => error));
      const context = { total: 5 };
      expect(down({ object: { status: { context } }, actor: { context } })).toEqual({
        object: { status: { context: { total: 5 } } },
        actor: { context: { cents: 5 } },
      });
    });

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
    await deploy({ count: 0, total: 0 }, [pasted(entry!.replaceAll('TODO_VALUE', 'total'))]);
    expect(await apply()).toEqual({ count: 0, total: 500 });
  });

  test('one release drops a field and adds another, and the former one has its initial value meanwhile', async () => {
    const { apply, add, stop } = await start({ isVip: true });
    await apply();
    const [, drop] = entriesIn(await add({ tags: [] }).catch((error) => error));
    const next = await add({ tags: [] }, [pasted(drop!)]);
    const ids = ['ada', 'bob', 'eve', 'joe', 'kim', 'lee'];
    const seen = [];
    for (const id of ids) seen.push(await apply(undefined, id));
    expect(seen).toContainEqual({ tags: [] });
    next.crash();
    for (const id of ids) expect(await apply(undefined, id)).toMatchObject({ isVip: true });
    await stop();
  });

  test('a release whose `down` throws is refused', async () => {
    const { apply, deploy } = await start({ cents: 0 });
    await apply();
    const upgrade = pasted('{ name: "convert", up: (record) => record, down: (record) => convert(record) }');
    await expect(deploy({ cents: 0 }, [upgrade])).rejects.toThrow(/`down` .* convert is not defined/);
  });

  describe.each(['this release', '0.12', '0.11'])('over a store of %s', (writer) => {
    test('an unchanged program starts, although an actor has other fields and types', async () => {
      const initial = { cents: 0, coupon: false, paid: 0, owner: null, users: { guest: 0 } };
      const { apply, deploy, writtenBy } = await start(initial);
      const odd = { cents: 'many', coupon: 'TEA', paid: { at: 3 }, owner: 7, users: { ada: 500 }, extra: 1 };
      await apply((data) => Object.assign(data, odd));
      await writtenBy(writer);
      await deploy(initial);
      await deploy(initial);
      expect(await apply()).toEqual(odd);
    });

    test('a release needs no upgrade to add fields, to keep one without a value, or to give a null its type', async () => {
      const { apply, deploy, writtenBy } = await start({ cents: 0, old: 0, owner: null });
      await apply((data) => Object.assign(data, { cents: 500, owner: 'ada' }));
      await writtenBy(writer);
      await deploy({ cents: 0, old: 0, owner: '', tip: 1 });
      await deploy({ cents: 0, old: undefined, owner: '', tip: 1 });
      expect(await apply()).toEqual({ cents: 500, old: 0, owner: 'ada', tip: 1 });
    });

    test('an undeclared field refuses a new upgrade only if the functions can be compared', async () => {
      const { apply, deploy, writtenBy } = await start({ cents: 0 });
      await apply((data) => Object.assign(data, { since: 1 }));
      await writtenBy(writer);
      const upgrade = pasted('{ name: "none", up: (record) => record, down: (record) => record }');
      const result = await deploy({ cents: 0 }, [upgrade]).catch(({ code }) => code);
      expect(result).toBe(writer === 'this release' ? 'INVALID' : undefined);
    });

    test('a renaming is refused', async () => {
      const { apply, deploy, writtenBy } = await start({ cents: 0 });
      await apply();
      await writtenBy(writer);
      await expect(deploy({ total: 0 })).rejects.toThrow(/does not declare the field "(child\/)?cents"/);
    });
  });

  test('a rollback keeps a field that the later release has only added, and a new release must declare it', async () => {
    const { apply, deploy } = await start({ cents: 0 });
    await deploy({ cents: 0, tip: 1 });
    await apply();
    await deploy({ cents: 0 });
    expect(await apply()).toEqual({ cents: 0, tip: 1 });
    await expect(deploy({ cents: 0, tax: 0 })).rejects.toThrow('as `tip: undefined`');
  });

  test('a rollback of a renaming is refused', async () => {
    const { apply, deploy } = await start({ cents: 0 });
    await deploy({ total: 0 });
    await apply();
    await expect(deploy({ cents: 0 })).rejects.toThrow('If it is now called "cents"');
  });

  test('a null is refused only where the initial value was one', async () => {
    const { add, apply, deploy } = await start({ items: null, code: 0 });
    await expect(add({ items: [], code: 0 })).rejects.toThrow('from null to array (running replicas');
    await apply((data) => Object.assign(data, { items: [1], code: null }));
    await deploy({ items: [], code: '' });
    expect(await apply()).toEqual({ items: [1], code: null });
  });

  test('a new nested field gets its initial value, and a deleted one stays deleted', async () => {
    const { apply, deploy } = await start({ stock: { tea: 1 }, limits: {} });
    await apply((data) => delete data.stock.tea);
    await deploy({ stock: { tea: 1, coffee: 2 }, limits: {} });
    await deploy({ stock: { tea: 1, coffee: 2 }, limits: { daily: { cents: 3 } } });
    expect(await apply()).toEqual({ stock: { coffee: 2 }, limits: { daily: { cents: 3 } } });
  });

  test.each([[{ cents: undefined }], [{ cents: null }]])(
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
      /declare the field "(child\/)?cents".*tags" has changed its type from array to Set/s,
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
    await add({});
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

describe('a field that the initial value lacks', () => {
  const handlers = (set: any): any => defineHandlers({ kind: 'Plan', state: {}, mutations: { set } });
  const machine = (assignment: any, context: any = {}): any =>
    defineKind({
      kind: 'Plan',
      machine: createMachine({ context, on: { set: { actions: assign(assignment) } } }),
    });

  async function redeploy(before: any, ...later: any[]) {
    const { run, serve, api, service } = await startKinds(before);
    await run(api.actor(before, 'ada').send({ type: 'set' } as never));
    let running = service;
    for (const [at, next] of later.entries()) {
      await run(running.stop());
      running = await serve(`n${at}`, [next]);
    }
    return 'started';
  }

  test.each([
    [
      handlers(({ state }: any) => Object.assign(state, { since: 1 })),
      handlers(({ state }: any) => state.startedAt),
    ],
    [machine(() => ({ since: 1 })), machine(() => ({ startedAt: 1 }))],
    [machine({ since: 1 }), machine({ startedAt: 1 })],
  ])('is refused once the text of a function changes (%#)', async (before, after) => {
    await expect(redeploy(before, before, after)).rejects.toThrow('does not declare the field "since"');
  });

  test('is accepted if only values differ, or if the context copies its input', async () => {
    const withList = (list: number[]) => machine({ since: list.length }, { list });
    expect(await redeploy(withList([]), withList([1]))).toBe('started');
    const copy = ({ input }: any) => ({ ...input });
    expect(await redeploy(machine({ since: 1 }, copy), machine({ since: 1, tip: 1 }, copy))).toBe('started');
  });

  test('is refused if an initial value replaces its `undefined`', async () => {
    const before = machine({}, { items: undefined });
    await expect(redeploy(before, machine({}, { items: [] }))).rejects.toThrow('items ??= [];');
  });
});
