// The table of a kind: its pages, its filters, and what a page reads.
import { defineHandlers, serve } from 'troupe/actors';
import { Client } from '../../../client/index.ts';
import { TABLE_LIMITS } from '../../../dashboard/server/actor-table.ts';
import { Order, SHOP, Wallet } from '../../support/handler-shop.ts';
import { injectLimits } from '../../support/limits.ts';

const ids = (length: number) => Array.from({ length }, (_, at) => `o${at}`);
const Note = defineHandlers({
  kind: 'Note',
  state: {},
  mutations: { set: ({ state }, fields: object) => void Object.assign(state, fields) },
});

describe.each([
  ['a small kind', 60, {}],
  ['a large kind', 300, { idleRecordBytes: 1 }],
])('%s', (_, count, limits) => {
  let app: any;
  let url: string;
  const read = async (query = {}): Promise<any> => {
    const params = new URLSearchParams({ kind: 'orders_actors_troupe_dev', ...query });
    const headers = { authorization: `Bearer ${url.split('token=')[1]}` };
    return (await fetch(new URL(`/api/table?${params}`, url), { headers })).json();
  };
  const all = async (query = {}, after = ''): Promise<string[]> => {
    const { rows, next } = await read({ ...query, after });
    return [...rows.map(({ id }: any) => id), ...(next ? await all(query, next) : [])].sort();
  };

  beforeAll(async () => {
    app = await serve({ ...SHOP, kinds: [...SHOP.kinds, Note], limits });
    url = (await app.dashboard()).url;
    for (const [at, id] of ids(count).entries())
      await Order.of(app, id).open({ customer: at % 20 === 7 ? 'Ann Lee' : 'bob' });
    await Order.of(app, 'x/1').open({ customer: 'eve' });
    await Wallet.of(app, 'ann').charge(1);
  });
  beforeEach(() => injectLimits(TABLE_LIMITS, { rows: 10, batch: 15, ms: 60_000 }));
  afterAll(() => app.close());

  test('the pages have each actor once, and the columns of the kind or the fields of its state', async () => {
    expect(await all()).toEqual([...ids(count), 'x/1'].sort());
    expect((await read()).fields.sort()).toEqual(['state', 'status.state.customer']);
    expect((await read()).columns).toEqual(['Customer', 'Stage', 'Cents', 'Age']);
    expect(await read({ kind: 'wallets_actors_troupe_dev' })).toMatchObject({
      columns: ['cents', 'Age'],
      rows: [{ id: 'ann', cells: ['9999', expect.any(String)] }],
    });
  });

  test('words and field selectors find the same actors, and an ID is on the first page', async () => {
    const expected = ids(count)
      .filter((_, at) => at % 20 === 7)
      .sort();
    expect(await all({ filter: 'lee ANN' })).toEqual(expected);
    expect(await all({ filter: 'status.state.customer=Ann Lee' })).toEqual(expected);
    expect((await read({ filter: 'x/1' })).rows).toMatchObject([{ id: 'x/1' }]);
    expect(await all({ filter: 'x/1' })).toEqual(['x/1']);
    expect(await read({ filter: 'status.state.stage=open' })).toMatchObject({
      code: 'BAD_REQUEST',
      message: expect.stringContaining('status.state.stage'),
    });
    expect(await read({ kind: 'secrets' })).toMatchObject({ code: 'NOT_FOUND' });
  });

  test('a field that the first actor lacks has a column, and words find any field of the state', async () => {
    const kind = 'notes_actors_troupe_dev';
    await Note.of(app, 'n1').set({ title: 'tea' });
    await Note.of(app, 'n2').set({ title: 'cups', holder: 'grace', c: 1, d: 1, e: 1, f: 1, g: 'seventh' });
    expect(await all({ kind, filter: 'grace' })).toEqual(['n2']);
    expect(await all({ kind, filter: 'seventh' })).toEqual(['n2']);
    const { columns, rows } = await read({ kind });
    expect(columns).toEqual(['title', 'holder', 'c', 'd', 'e', 'f', 'Age']);
    expect(rows.map(({ cells }: any) => cells[1])).toEqual(['', 'grace']);
  });

  test('what a page reads does not depend on the number of actors', async () => {
    const list = jest.spyOn(Client.prototype, 'list');
    const cost = async (query: object) => {
      list.mockClear();
      return [(await read(query)).examined, list.mock.calls.length];
    };
    expect(await cost({})).toEqual([10, 1]);
    expect(await cost({ after: (await read()).next })).toEqual([10, 1]);
    expect(await cost({ filter: 'status.state.customer=eve' })).toEqual([1, 1]);
    // A slow host must not reduce a search to its first, small request.
    injectLimits(TABLE_LIMITS, { ms: 0 });
    expect(await cost({ filter: 'nobody' })).toEqual([55, TABLE_LIMITS.requests]);
  });

  test('a cause has the receivers of its dead letters', async () => {
    for (const id of ids(25)) await app.actor(Order, id).send({ type: 'ship' });
    let failure: any;
    while (failure?.actors !== 25) [failure] = await app.failures();
    expect(await all({ cause: failure.cause })).toEqual(ids(25).sort());
    expect(await all({ cause: failure.cause, filter: 'ann' })).toEqual(['o7']);
    expect(await all({ cause: '00000000' })).toEqual([]);
  });
});
