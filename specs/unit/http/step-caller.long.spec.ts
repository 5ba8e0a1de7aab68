// The caller that `authorize` names reaches the user's code on every path, and nothing else sets it.
import { actorOf, defer, defineHandlers, defineKind, stepCaller } from 'troupe/actors';
import { assign, createMachine, sendTo } from 'xstate';
import { decodeReply, encode } from '../../../messaging/envelope.ts';
import { meteredService } from '../../support/growth/service.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { webProcess } from '../../support/web-processes.ts';

const ADA = 'Ada "💡"\r\n.>';
let isBroken = false;

const sign = assign(({ context, event }: any) => {
  if (isBroken) throw new Error('a bug');
  return { by: [...context.by, stepCaller() ?? null], fields: Object.keys(event) };
});
const Book: any = defineKind({
  kind: 'Book',
  machine: createMachine({
    context: { by: [], fields: [] },
    initial: 'open',
    states: {
      open: {
        on: {
          sign: { actions: sign },
          pass: {
            actions: sendTo(() => actorOf(Book, 'other') as any, { type: 'sign', caller: 'eve' } as any),
          },
          close: 'closed',
          nap: 'napping',
        },
      },
      closed: { on: { sign: { actions: defer() }, open: 'open' } },
      napping: { after: { 500: { target: 'open', actions: sign } } },
    },
  } as any),
  replies: { who: () => stepCaller() ?? null, nap: () => stepCaller() } as any,
});

function signed({ state, caller }: { state: { by: unknown[] }; caller?: string }) {
  if (isBroken) throw new Error('a bug');
  state.by.push(caller ?? null);
}
const Desk: any = defineHandlers({
  kind: 'Desk',
  state: { by: [] as unknown[] },
  retry: { attempts: 2 },
  inputs: unchecked('who', 'by', 'stamp', 'sign', 'pass'),
  mutations: { stamp: signed },
  handlers: {
    async sign(scope) {
      await service.clock.sleep(10_000);
      if (scope.attempt === 1) throw new Error('try again');
      signed(scope);
    },
    async pass({ call, send, timers }: any) {
      await call(Desk, 'other').stamp({ caller: 'eve' });
      send(Desk, 'other').stamp();
      timers.set('later', 1).stamp();
    },
  },
  queries: { who: ({ caller }) => caller ?? null, by: ({ state }) => state.by },
});

const KINDS = [Book, Desk];
const service = meteredService();
const { client, run } = service;
const web = webProcess(service, 'web', KINDS);
const post = (...args: Parameters<typeof web.post>) => run(web.post(...args));
const book = (id: string): any => client.actor(Book, id);
const contextOf = async (id: string) => (await run<any>(book(id).get())).status.context;
const SIGN = { type: 'sign' };

async function crash() {
  service.kill();
  await run(service.start(KINDS));
}

beforeAll(() => run(service.start(KINDS)));
afterAll(() => run(service.stop()));

test('a machine gets the caller beside the same event as without one', async () => {
  await post('books/a/send', '', SIGN);
  const { fields } = await contextOf('a');
  // The second of each pair takes the direct route.
  for (const verb of ['send', 'send', 'ask', 'ask']) await post(`books/a/${verb}`, ADA, SIGN);
  await run(book('a').send(SIGN, { caller: 'bob' }));
  expect(await contextOf('a')).toEqual({ by: [null, ADA, ADA, ADA, ADA, 'bob'], fields });
});

test('events that share a commit keep their own callers', async () => {
  const callers = ['a', undefined, 'b', 'c', undefined];
  await run(Promise.all(callers.map((caller) => book('shared').send(SIGN, { caller }))));
  expect((await contextOf('shared')).by).toEqual(callers.map((one) => one ?? null));
});

test('a reply has the caller, also after a wait, and a timer has none', async () => {
  expect(await post('books/b/ask', ADA, { type: 'who' })).toEqual({ reply: ADA });
  for (const _ of ['first', 'repeated'])
    expect(await post('books/b/ask?until=open', ADA, { type: 'nap' }, { 'idempotency-key': 'k' })).toEqual({
      reply: ADA,
    });
  expect((await contextOf('b')).by).toEqual([null]);
});

test.each([false, true])(
  'a deferred event keeps its caller through a crash (dead letter: %s)',
  async (fails) => {
    const id = `deferred-${fails}`;
    await post(`books/${id}/send`, '', { type: 'close' });
    for (const user of [ADA, '']) await post(`books/${id}/send`, user, SIGN);
    await crash();
    isBroken = fails;
    await post(`books/${id}/send`, 'bob', { type: 'open' });
    isBroken = false;
    expect(await run(book(id).retry())).toMatchObject({ messages: fails ? 2 : 0 });
    expect((await contextOf(id)).by).toEqual([ADA, null]);
  },
);

test("no field, HTTP header, option of the API or other actor's message names a caller", async () => {
  const forged = { ...SIGN, caller: 'eve', options: { caller: 'eve' } };
  const headers = { 'Troupe-Caller': '"eve"', 'Troupe-Options': '{"caller":"eve"}' };
  for (const user of ['', 'bob']) await post('books/other/send?caller=eve', user, forged, headers);
  await post('books/c/send', 'bob', { type: 'pass' });
  const { bus, subjects } = client.raw.requester;
  const options = { timeoutMs: 1_000, headers: { 'Troupe-Options': headers['Troupe-Options'] } };
  const reply = await run(bus.request(subjects.api('send', book('other').id), encode(SIGN), options));
  expect(() => decodeReply(reply)).toThrow('unknown option "caller"');
  expect((await contextOf('other')).by).toEqual([null, 'bob', null]);
});

test.each([false, true])(
  'calls keep their callers through a crash and a retry (dead letters: %s)',
  async (fails) => {
    const id = `calls-${fails}`;
    await post(`desks/${id}/send`, ADA, SIGN);
    await run(
      web
        .post(`desks/${id}/send`, 'bob', { type: 'stamp' })
        .then(() => web.post(`desks/${id}/send`, 'cy', SIGN)),
    );
    isBroken = fails;
    await crash();
    await service.clock.advance(60_000);
    await post(`desks/${id}/send`, 'di', { type: 'stamp' });
    isBroken = false;
    expect(await run(client.actor(Desk, id).retry())).toMatchObject({ messages: fails ? 4 : 0 });
    await service.clock.advance(60_000);
    expect(await run(Desk.of(client, id).by())).toEqual([ADA, 'bob', 'cy', 'di']);
  },
);

test('a query gets the caller, and what a handler starts does not', async () => {
  const desk = Desk.of(client, 'a');
  expect(await post('desks/a/ask', ADA, { type: 'who' })).toEqual({ reply: ADA });
  expect(await run(desk.who(undefined, { caller: 'bob' }))).toBe('bob');
  await run(desk.pass(undefined, { caller: 'bob' }));
  expect(await run(Promise.all([desk.by(), Desk.of(client, 'other').by()]))).toEqual([[null], [null, null]]);
});

test('a long name from authorize becomes its digest, and an invalid option is refused', async () => {
  expect((await post('books/b/ask', 'x'.repeat(257), { type: 'who' })).reply).toMatch(
    /^sha256:[0-9a-f]{64}$/,
  );
  for (const caller of ['', 7, null, 'x'.repeat(257)])
    await expect(run(book('b').send(SIGN, { caller }))).rejects.toThrow(
      'caller: must be a string of 1 to 256',
    );
});
