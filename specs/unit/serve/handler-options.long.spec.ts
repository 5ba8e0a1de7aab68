// Every option of `defineKind` works in `defineHandlers`, or has a reason why it cannot.

import { defineHandlers, defineLog, serve } from 'troupe/actors';
import { KIND_OPTIONS } from '../../../actors/resources/index.ts';
import { HANDLERS_OPTIONS } from '../../../library/actors/handlers/options.ts';
import { encode } from '../../../messaging/envelope.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { DEAD_LETTER_RETENTION } from '../../../schemas/dead-letter.ts';
import { meteredService } from '../../support/growth/service.ts';
import { startKinds } from '../../support/user-kinds.ts';

const NO_SPEC = 'It acts on a spec, which these actors lack.';
const NO_EVENT = 'Changes of related objects are events of a controller, which no function gets.';
const REASONS = {
  machine: 'The functions are the machine.',
  spec: 'Only calls change the state, and no function would see the write of a spec.',
  events: '`inputs` makes it.',
  contextSchema: '`stateSchema` makes it.',
  replies: 'The results of the functions are the replies.',
  effects: 'A handler does the outside work.',
  status: 'Clients and projections rely on `status.state`.',
  publicContext: '`publicState` makes it.',
  subresources: NO_SPEC,
  scale: NO_SPEC,
  owns: NO_EVENT,
  watches: NO_EVENT,
};

let starts = 0;
const define = (options: object): any =>
  defineHandlers({
    kind: 'Tab',
    state: { count: 0 },
    queries: { count: ({ state }) => state.count },
    mutations: { add: ({ state }) => ++state.count, note: ({ log }) => log.append('a') },
    handlers: {
      key: async ({ key }) => key,
      hang({ progress }, text?: string) {
        starts += 1;
        if (text) progress('text').append(text);
        return new Promise(() => {});
      },
    },
    ...options,
  });

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const served = (options: object, check: (site: any) => Promise<unknown>) => async () => {
  const Tab = define(options);
  await using app = await serve({ kinds: [Tab], time: 'virtual', logger });
  const get = (path: string) =>
    app.handler({ authorize: () => ({ caller: 'ada' }) })(
      new Request(`http://localhost/actors/tabs/a/${path}`),
    );
  await check({ app, Tab, get, tab: Tab.of(app, 'a'), actor: app.actor(Tab, 'a') });
};

/** For an option that hosts and commands read from the stored CustomResourceDefinition. */
const published = (options: object, expected: object) => async () => {
  const Tab = define(options);
  const { run, api } = await startKinds(Tab);
  expect(await run(Tab.of(api, 'a').add())).toBe(1);
  expect((await run(api.list('customresourcedefinitions'))).items).toMatchObject([expected]);
};
const named = (names: object) => published(names, { spec: { names } });

const CHECKS: Record<string, () => Promise<unknown>> = {
  kind: named({ kind: 'Bill' }),
  plural: named({ plural: 'bills' }),
  shortNames: named({ shortNames: ['tb'] }),
  categories: named({ categories: ['bar'] }),
  group: published({ group: 'bar.dev' }, { spec: { group: 'bar.dev' } }),
  version: published({ version: 'v2' }, { spec: { versions: [{ name: 'v2' }] } }),
  namespaced: published({ namespaced: false }, { spec: { scope: 'Cluster' } }),
  columns: published(
    { columns: [{ name: 'Count', path: '.status.state.count' }] },
    {
      spec: {
        versions: [
          {
            additionalPrinterColumns: expect.arrayContaining([
              expect.objectContaining({ jsonPath: '.status.state.count' }),
            ]),
          },
        ],
      },
    },
  ),
  deadLetterRetention: published(
    { deadLetterRetention: '2h' },
    { metadata: { annotations: { [DEAD_LETTER_RETENTION]: '7200000' } } },
  ),
  createOnMessage: served({ createOnMessage: false }, async ({ tab, actor }) => {
    await expect(tab.add()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await actor.apply({});
    expect(await tab.add()).toBe(1);
  }),
  admission: served({ admission: { validate: () => Promise.reject(new Error('closed')) } }, ({ tab }) =>
    expect(tab.add()).rejects.toThrow('closed'),
  ),
  selectableFields: served({ selectableFields: ['status.state.count'] }, async ({ app, Tab }) => {
    for (const id of ['a', 'b', 'b']) await Tab.of(app, id).add();
    const { items } = await app.resource(Tab).list({ fieldSelector: 'status.state.count=2' });
    expect(items).toMatchObject([{ metadata: { name: 'b' } }]);
  }),
  expireAfter: served(
    { expireAfter: { idle: ({ state }: any) => `${state.count}m` } },
    async ({ app, tab }) => {
      await tab.add();
      await app.advance('50s');
      expect(await tab.count()).toBe(1);
      await app.advance('20s');
      expect(await tab.count()).toBe(0);
    },
  ),
  schedules: served(
    { schedules: { a: { cron: '@every 1h', event: { type: 'add' } } } },
    async ({ app, tab }) => {
      await tab.add();
      await app.advance('150m');
      expect(await tab.count()).toBe(3);
    },
  ),
  requestIds: served({ requestIds: { retention: '2h' } }, async ({ app, tab }) => {
    await tab.add(undefined, { requestId: 'r' });
    await app.advance('1h');
    expect(await tab.add(undefined, { requestId: 'r' })).toBe(1);
  }),
  log: served({ log: defineLog() }, async ({ tab, actor }) => {
    await tab.note();
    expect(await actor.readLog()).toMatchObject({ entries: [{ value: 'a' }] });
  }),
  publicLog: served({ log: defineLog(), publicLog: (text: string) => `${text}!` }, async ({ tab, get }) => {
    await tab.note();
    expect(await (await get('log')).json()).toMatchObject({ entries: [{ value: 'a!' }] });
  }),
  publicProgress: served({ publicProgress: true }, async ({ app, actor, get }) => {
    await actor.send({ type: 'hang', input: 'pouring' });
    const parts: Uint8Array[] = [];
    void (await get('watch')).body.pipeTo(new WritableStream({ write: (part) => void parts.push(part) }));
    await app.advance('5s');
    expect(String(Buffer.concat(parts))).toContain('pouring');
  }),
  presence: served(
    { presence: { joined: 'add', left: 'note' }, log: defineLog() },
    async ({ app, tab, get }) => {
      await tab.key();
      void (await get('watch')).text();
      await app.advance('5s');
      expect(await tab.count()).toBe(1);
    },
  ),
  concurrency: served({ concurrency: 2 }, async ({ app, Tab }) => {
    for (const id of ['a', 'b', 'c']) await app.actor(Tab, id).send({ type: 'hang' });
    await app.advance('1s');
    expect([starts, await Tab.of(app, 'd').add()]).toEqual([2, 1]);
  }),
  async limits() {
    const Tab = define({ limits: { mailbox: 1 } });
    const { world, run } = await startKinds(Tab);
    let writes = 0;
    world.network.faults = {
      onWrite: (_client, _bucket, key) => (key.startsWith('tabs_') && ++writes ? { delayMs: 5 } : 'ok'),
    };
    await run(Promise.all([...'abcdef'].map((name) => Tab.of(world.client(name), 'a').add())));
    // With room for one waiting call, at most two share a commit.
    expect(writes).toBeGreaterThanOrEqual(3);
  },
  async crashLimit() {
    const Tab = define({ crashLimit: Infinity });
    const { world, run, serve: start, service, api } = await startKinds(Tab);
    await run(api.actor(Tab, 'a').send({ type: 'hang' } as never));
    let running = service;
    for (const name of ['s2', 's3', 's4', 's5', 's6']) {
      running.crash();
      running = await start(name);
      await world.clock.advance(20_000);
    }
    // By default, the call would have failed by now.
    expect(starts).toBe(6);
  },
  async upgrades() {
    const Tab = define({});
    const { run, serve: start, service, api } = await startKinds(Tab);
    await run(Tab.of(api, 'a').add());
    await run(service.stop());
    const times = (factor: number) => (record: any) => {
      const copy = structuredClone(record);
      copy.actor.context.state.count *= factor;
      return copy;
    };
    await start('s2', [define({ upgrades: [{ name: 'cents', up: times(100), down: times(0.01) }] })]);
    expect(await run(Tab.of(api, 'a').add())).toBe(101);
  },
  async subscribes() {
    const Tab = define({ subscribes: [{ stream: 'DRINKS', actor: () => 'a' }] });
    const { client, clock, run, start, stop, world } = meteredService();
    const { bus, store } = world('publisher');
    await jetStreamOf(store).createStream('DRINKS', ['drinks']);
    await run(start([Tab]));
    for (const type of ['add', 'key', 'add']) bus.publish('drinks', encode({ type }));
    await clock.advance(5_000);
    expect(await run(Tab.of(client, 'a').count())).toBe(2);
    await run(stop());
  },
};

test('each option of defineKind has a check or a reason', () => {
  expect([...Object.keys(CHECKS), ...Object.keys(REASONS)].sort()).toEqual(
    Object.keys(KIND_OPTIONS.fields).sort(),
  );
});

test.each(Object.keys(CHECKS))('%s works', async (name) => {
  expect(HANDLERS_OPTIONS.fields).toHaveProperty(name);
  starts = 0;
  await CHECKS[name]!();
});

test.each(Object.entries(REASONS))('%s is refused: %s', (name) => {
  expect(() => define({ [name]: {} })).toThrow(name);
});
