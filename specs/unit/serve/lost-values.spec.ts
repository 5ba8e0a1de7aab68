// NaN where nothing stores it: in the input of a query, and in a result.
import { createMachine } from 'xstate';
import { defineHandlers, defineKind, serve } from '../../../library/actors/index.ts';
import { meteredService } from '../../support/growth/service.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const means = () => ({ means: [1, NaN] });
const Meter: any = defineKind({
  kind: 'Meter',
  machine: createMachine({ on: { add: { actions: () => {} } } }),
  replies: { echo: ({ event }: any) => event.input, read: means, add: () => 1 },
} as any);
const Feed: any = defineHandlers({
  kind: 'Feed',
  state: {},
  queries: { echo: (_: unknown, input: any) => input, read: means },
  mutations: { change: means },
  handlers: {
    work: async () => means(),
    relay: ({ call }: any): Promise<any> => call(Feed, 'b').echo({ limit: NaN }),
  },
});

test('a query gets null for NaN', async () => {
  await using app: any = await serve({ kinds: [Feed, Meter], time: 'virtual', logger });
  const input = { limit: NaN };
  expect([
    await Feed.of(app, 'a').echo(input),
    await Feed.of(app, 'a').relay(),
    await app.actor(Meter, 'a').ask({ type: 'echo', input }),
  ]).toEqual(Array(3).fill({ limit: null }));
  await expect(app.actor(Meter, 'a').ask({ type: 'add', input })).rejects.toThrow('input.limit is NaN');
});

test.each([
  ['handlers', Feed, 'change'],
  ['a machine', Meter, 'add'],
])('a client without the definition can send NaN only to a query of %s', async (_, kind, change) => {
  const { client, run, start } = meteredService();
  await run(start([kind]));
  const id = { plural: kind.kind.plural, namespace: 'default', name: 'a' };
  const ask = (type: string) => run(client.raw.ask('ask', id, { body: { type, input: { limit: NaN } } }));
  expect((await ask('echo')).value).toMatchObject({ value: { limit: null } });
  for (const type of [change, 'unknown']) await expect(ask(type)).rejects.toThrow('input.limit is NaN');
});

test.each<[string, (app: any) => Promise<unknown>]>([
  ['a query', (app) => Feed.of(app, 'a').read()],
  ['a mutation', (app) => Feed.of(app, 'a').change()],
  ['a handler', (app) => Feed.of(app, 'a').work()],
  ['a machine', (app) => app.actor(Meter, 'a').ask({ type: 'read' })],
])('NaN in the result of %s is reported, and arrives as null', async (_, ask) => {
  const errors: string[] = [];
  const onError = (error: unknown) => errors.push(String(error));
  await using app = await serve({ kinds: [Feed, Meter], time: 'virtual', logger, onError });
  expect(await ask(app)).toEqual({ means: [1, null] });
  expect(errors).toEqual([expect.stringContaining('result.means[1] is NaN')]);
});
