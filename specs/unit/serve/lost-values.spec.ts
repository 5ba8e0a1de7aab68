// Values that JSON would change: an input is refused, and a result is reported.
import { createMachine } from 'xstate';
import { remoteActor } from '../../../browser/index.ts';
import { defineHandlers, defineKind, serve } from '../../../library/actors/index.ts';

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
    relay: ({ call }: any): Promise<any> => call(Feed, 'b').echo({ limit: Infinity }),
  },
});

class Price {
  readonly #cents = 5;
  get cents() {
    return this.#cents;
  }
}

test.each<[string, unknown]>([
  [' is NaN', NaN],
  [' is Infinity', Infinity],
  [' is -Infinity', -Infinity],
  [' is a Price', new Price()],
  [' is an Error', new Error('lost')],
  [' is a URL', new URL('http://shop.test')],
  [' is a Promise', Promise.resolve()],
  [' is a function', () => {}],
  [' is a symbol', Symbol()],
  [' is an object with toJSON', { toJSON: () => 1 }],
  ['[1] is undefined', [1, undefined]],
  ['.value[0] is Infinity', new Set([Infinity])],
])('an input is refused if its limit%s', async (problem, limit) => {
  await using app: any = await serve({ kinds: [Feed, Meter], time: 'virtual', logger });
  const [input, feed, meter] = [{ limit }, Feed.of(app, 'a'), app.actor(Meter, 'a')];
  for (const send of [
    () => feed.echo(input),
    () => feed.change(input),
    () => meter.ask({ type: 'echo', input }),
    () => meter.send({ type: 'add', input }),
    () => meter.edit({ context: { input } }),
    () => app.actors(Meter, { all: true }).send({ type: 'add', input }),
  ])
    await expect(send()).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      message: expect.stringContaining(`input.limit${problem}`),
    });
});

test('values with a stored form arrive, and so does a dictionary', async () => {
  await using app = await serve({ kinds: [Feed], time: 'virtual', logger });
  const input = {
    at: new Date(0),
    ids: new Set([1n]),
    none: undefined,
    empty: Object.create(null),
    nil: null,
  };
  const plain = { at: '1970-01-01T00:00:00.000Z', ids: ['1'], empty: {}, nil: null };
  expect(await Feed.of(app, 'a').echo(input)).toEqual(plain);
  await expect(Feed.of(app, 'a').relay()).rejects.toThrow('input.limit is Infinity');
});

test('a page refuses a value that JSON would empty, and sends a Date as text', async () => {
  const bodies: unknown[] = [];
  const fetch = async (_: unknown, init: any) => {
    bodies.push(JSON.parse(init.body));
    return Response.json({ handled: true });
  };
  const page = remoteActor('http://shop.test/actors/meters/a', { fetch });
  for (const limit of [NaN, Infinity, new Price(), new Map(), () => {}])
    await expect(page.send({ type: 'add', limit })).rejects.toThrow(
      'the field "limit" cannot be sent as JSON',
    );
  await page.send({ type: 'add', limit: [1, null, new Date(0), Object.create(null)] });
  expect(bodies).toEqual([{ type: 'add', limit: [1, null, '1970-01-01T00:00:00.000Z', {}] }]);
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
