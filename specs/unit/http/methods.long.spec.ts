// A page calls the functions of a kind as typed methods.
import { type App, defineHandlers, type Handler, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { z } from 'zod';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { Cart } from './cart.ts';
import { eventually, follow, SILENT, siteOf, unfollowAll } from './site.ts';

let release: (() => void) | undefined;
const Room = defineHandlers({
  kind: 'Room',
  state: { posts: [] as string[], secret: 'private', beats: 0 },
  publicState: ({ posts }) => ({ posts }),
  inputs: {
    ...unchecked('newest', 'nothing', 'beat', 'undo', 'post', 'hold', 'fail'),
    remind: z.string().transform((text) => new Date(text)),
  },
  mutations: {
    beat: ({ state }) => ++state.beats,
    undo: ({ state, refuse }, count: number = 1) =>
      count > state.posts.length ? refuse('too many') : state.posts.splice(-count),
  },
  handlers: {
    post: async ({ state, refuse }, text: string) =>
      text ? state.posts.push(text) : refuse('say something'),
    remind: async (_, at) => ({ at }),
    hold: () => new Promise<void>((resolve) => (release = resolve)),
    fail: ({ state }) => Promise.reject(new Error(state.secret)),
  },
  queries: { newest: ({ state }) => ({ output: state.posts.at(-1) }), nothing() {} },
});

let app: App;
let handler: Handler;
beforeAll(async () => {
  app = await serve({ kinds: [Room, Cart], logger: SILENT });
  handler = app.handler({ authorize: () => true });
});
afterEach(unfollowAll);
afterAll(() => app.close());

const roomOf = (id: string, { url, fetch } = siteOf(handler)) =>
  remoteActor<typeof Room>(`${url}/rooms/${id}`, { fetch });

test('inputs, results and snapshots have the types and the values of their JSON', async () => {
  const room = roomOf('typed');
  const seen = follow(room);
  expect((await room.call.post('hello')) satisfies number).toBe(1);
  expect((await room.call.remind('2030-01-01')).at satisfies string).toBe('2030-01-01T00:00:00.000Z');
  expect((await roomOf('typed').call.newest()).output satisfies string | undefined).toBe('hello');
  expect(await room.call.nothing()).toBe(await Room.of(app, 'typed').nothing());
  await eventually(() =>
    expect(seen.at(-1)?.context.posts satisfies string[] | undefined).toEqual(['hello']),
  );
  // @ts-expect-error: the field is private.
  expect(room.getSnapshot().context.secret).toBeUndefined();
  // @ts-expect-error: the input is a string.
  await expect(room.call.remind(1)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  // @ts-expect-error: there is no such function.
  await expect(room.call.shout()).rejects.toMatchObject({ applied: false });
  const { url, fetch } = siteOf(handler);
  // @ts-expect-error: a machine has no methods.
  await expect(remoteActor<typeof Cart>(`${url}/carts/a`, { fetch }).call.total()).rejects.toThrow(
    'defineHandlers',
  );
});

test('calls are applied once and in order while responses are lost, and only a refusal shows its reason', async () => {
  let requests = 0;
  const lossy = async (request: Request) => {
    const response = await handler(request);
    return requests++ % 2 === 0 ? new Response('Bad Gateway', { status: 502 }) : response;
  };
  const { call } = roomOf('lossy', siteOf(lossy));
  expect(
    await Promise.allSettled([call.post('a'), call.post(''), call.fail(), call.post('b')]),
  ).toMatchObject([
    { value: 1 },
    { reason: { code: 'CONFLICT', refused: true, message: 'say something' } },
    { reason: { code: 'STEP_FAILED', message: expect.not.stringContaining('private') } },
    { value: 2 },
  ]);
});

test('mutations keep their order among handlers, and one without a public change sends no snapshot', async () => {
  const room = roomOf('mixed');
  const { post, undo, beat } = room.call;
  const results: [number, string[], number] = await Promise.all([post('a'), undo(), post('b')]);
  expect(results).toEqual([1, ['a'], 1]);
  const seen = follow(room);
  await eventually(() => expect(seen).toHaveLength(1));
  await expect(undo(2)).rejects.toMatchObject({ refused: true, message: 'too many' });
  await Promise.all([beat(), beat(), undo(1)]);
  await eventually(() => expect(seen.map(({ context }) => context.posts)).toEqual([['b'], []]));
});

test('a query overtakes a slow handler, whose result arrives in the stream', async () => {
  const { call } = roomOf('slow');
  const calls = Promise.all([call.hold(), call.post('later')]);
  expect(await call.newest()).toEqual({});
  await eventually(() => release!());
  expect(await calls).toEqual([undefined, 1]);
});

test('awaiting or printing the methods calls nothing', async () => {
  const site = siteOf(handler);
  const { call } = roomOf('probed', site);
  expect((await call).post).toBe(call.post);
  expect([JSON.stringify(call), `${call}`, site.requests]).toEqual(['{}', '[object Object]', 0]);
});
