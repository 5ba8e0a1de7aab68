// Each place in which users' code can throw, through each route that a page has, with default options.
import { type App, defineHandlers, defineKind, defineLog, serve } from 'troupe/actors';
import { assign, createMachine, fromPromise } from 'xstate';
import { z } from 'zod';
import { PAGE } from '../../../schemas/custom/page-protocol.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { call } from './cart.ts';
import { SILENT } from './site.ts';

const SECRET = 'postgres://shop:hunter2@db';
let thrown = 0;
const fail = (): never => {
  thrown += 1;
  throw new Error(`cannot connect to ${SECRET}`);
};

const functions = (options: object) => (kind: string) =>
  defineHandlers({
    kind,
    state: {},
    inputs: unchecked('go'),
    handlers: { async go() {} },
    ...options,
  } as any);
const machine =
  (go: object, options = {}, states = {}) =>
  (kind: string) =>
    defineKind({
      kind,
      machine: createMachine({ initial: 'idle', states: { idle: { on: { go } }, returned: {}, ...states } }),
      ...options,
    } as any);
const done = { target: 'returned' };

const PLACES = {
  handler: functions({ handlers: { go: async () => fail() } }),
  retried: functions({ handlers: { go: async () => fail() }, retry: { attempts: 2, backOffMs: 1 } }),
  mutation: functions({ handlers: {}, mutations: { go: fail } }),
  query: functions({ handlers: { async other() {} }, queries: { go: fail } }),
  input: functions({ inputs: { go: z.any().transform(fail) } }),
  result: functions({
    handlers: {
      go: async () => ({
        get text() {
          return fail();
        },
      }),
    },
  }),
  publicState: functions({ publicState: fail }),
  publicLog: functions({
    log: defineLog(),
    handlers: { go: async ({ log }: any) => void log.append(1) },
    publicLog: fail,
  }),
  guard: machine({ ...done, guard: fail }),
  action: machine({ actions: assign(fail) }),
  invocation: machine({ target: 'busy' }, {}, { busy: { invoke: { src: fromPromise(async () => fail()) } } }),
  events: machine(done, { events: z.object({ type: z.literal('go') }).transform(fail) }),
  reply: machine(done, { replies: { go: fail } }),
  status: machine(done, { status: fail }),
  publicContext: machine(done, { publicContext: fail }),
  mutate: machine(done, { admission: { mutate: fail } }),
  validate: machine(done, { admission: { validate: fail } }),
  authorize: machine(done),
};
const kinds = Object.entries(PLACES).map(([place, define]) => define(`In${place}`));

let app: App;
beforeAll(async () => {
  app = await serve({ kinds, time: 'virtual', logger: SILENT });
});
afterAll(() => app.close());

/** Streams have ended by then. */
async function textOf(pending: Promise<Response>): Promise<string> {
  const text = pending.then((response) => response.text());
  await app.advance(200);
  return text;
}

test.each(Object.keys(PLACES))('no response shows an exception of %s', async (place) => {
  const handler = app.handler({
    authorize: place === 'authorize' ? fail : () => true,
    limits: { streamMs: 100 },
  });
  const { kind } = kinds[Object.keys(PLACES).indexOf(place)]!;
  const posts = ['send', 'ask', 'ask?until=returned&withinMs=50', 'ask?until=idle&withinMs=50'];
  const accepts = ['application/json', `application/json, ${PAGE}`, `text/event-stream, ${PAGE};channel=1`];
  const leaks: string[] = [];
  const before = thrown;
  let id = 0;
  for (const first of posts)
    for (const event of [{ type: 'go' }, { type: 'go', call: 'c' }])
      for (const accept of accepts) {
        const actor = `${kind.resource ?? kind.plural}/a${++id}`;
        const check = async (route: string, body?: object) => {
          const text = await textOf(call(handler, actor + route, body, { accept, 'idempotency-key': 'k' }));
          if (text.includes('hunter2')) leaks.push(`${first}, then ${route}: ${text}`);
        };
        // The repeats get the stored outcome of the first request.
        for (const route of [first, ...posts]) await check(`/${route}`, event);
        for (const route of ['', '/watch', '/log', '/log/watch']) await check(route);
      }
  expect(leaks.slice(0, 2)).toEqual([]);
  expect(thrown).toBeGreaterThan(before);
});
