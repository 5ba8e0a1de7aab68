// Probes of what a program and its HTTP clients see. They run in virtual time.
import { defineHandlers, defineKind, invocationOf, refuse, serve } from 'troupe/actors';
import { assign, createMachine, fromPromise } from 'xstate';
import { fieldsOf, formOfKeys } from './shapes.mjs';

/** Enough for a counter in a key to reach three digits, and for random keys to show their whole alphabet. */
const KEYS = 120;
const LONGEST_WAIT_SECONDS = 200;

const start = ({ logger }, ...kinds) => serve({ kinds, logger, time: 'virtual', seed: 1 });
const never = () => new Promise(() => {});

function post(handler, path, body, headers) {
  const init = { method: 'POST', headers: { 'content-type': 'application/json', ...headers }, body };
  return handler(new Request(`http://localhost/actors/${path}`, init));
}

const Cart = defineKind({
  kind: 'Cart',
  machine: createMachine({
    context: { cents: 0 },
    initial: 'open',
    states: {
      open: {
        on: {
          add: { actions: assign({ cents: ({ context }) => context.cents + 1 }) },
          steal: { actions: refuse('no') },
          pay: 'paid',
        },
      },
      paid: {},
    },
  }),
  replies: { add: ({ context }) => context.cents },
  publicContext: ({ context }) => context,
});

export async function keys(world) {
  const [ofHandlers, ofInvocations] = [[], []];
  const pay = async ({ key }) => ofHandlers.push(key);
  const Till = defineHandlers({ kind: 'Till', state: {}, handlers: { pay } });
  const src = fromPromise(async ({ self }) => ofInvocations.push(invocationOf(self).key));
  const states = { idle: { on: { pay: 'paying' } }, paying: { invoke: { src, onDone: 'idle' } } };
  const Payment = defineKind({ kind: 'Payment', machine: createMachine({ initial: 'idle', states }) });
  const app = await start(world, Till, Payment);
  for (let count = 0; count < KEYS; count++) {
    const id = count < 10 ? `customer-${count}` : 'Ada@example.com';
    await Till.of(app, id).pay();
    await app.actor(Payment, id).ask({ type: 'pay' }, { until: 'idle' });
  }
  await app.close();
  return { ...formOfKeys("handlers' keys", ofHandlers), ...formOfKeys("invocations' keys", ofInvocations) };
}

export async function defaultTimes(world) {
  // It counts at each half second, so that no count is simultaneous with the end of a wait.
  const count = {
    target: 'running',
    reenter: true,
    actions: assign({ seconds: ({ context }) => context.seconds + 1 }),
  };
  const states = {
    new: { on: { start: 'starting' } },
    starting: { after: { 500: count } },
    running: { after: { 1000: count } },
  };
  const machine = createMachine({ context: { seconds: 0 }, initial: 'new', states });
  const Stopwatch = defineKind({ kind: 'Stopwatch', machine });
  const Job = defineHandlers({ kind: 'Job', state: {}, handlers: { run: never } });
  const secondsOf = async (wait) => {
    const app = await start(world, Stopwatch, Cart, Job);
    const stopwatch = app.actor(Stopwatch, 'a');
    await stopwatch.send({ type: 'start' });
    let hasEnded = false;
    const end = () => {
      hasEnded = true;
    };
    wait(app).then(end, end);
    for (let step = 0; !hasEnded && step < LONGEST_WAIT_SECONDS * 4; step++) await app.advance(250);
    const { seconds } = (await stopwatch.get()).status.context;
    await app.close();
    return { same: seconds };
  };
  const add = { type: 'add' };
  const overHttp = (app) =>
    post(app.handler({ authorize: () => true }), 'carts/a/ask?until=paid', JSON.stringify(add));
  return {
    'the seconds that ask?until= waits': await secondsOf(overHttp),
    'the seconds that ask with until waits': await secondsOf((app) =>
      app.actor(Cart, 'a').ask(add, { until: 'paid' }),
    ),
    'the seconds that a call of a handler waits': await secondsOf((app) => Job.of(app, 'a').run()),
  };
}

export async function requestIds(world) {
  const app = await start(world, Cart);
  const repeats = [];
  for (const seconds of [1, 60, 115]) {
    const add = () => app.actor(Cart, `after-${seconds}`).ask({ type: 'add' }, { requestId: 'first' });
    await add();
    await app.advance(seconds * 1_000);
    if ((await add()) === 1) repeats.push(seconds);
  }
  await app.close();
  return { 'the seconds after which a repeat gets the first reply': { includes: repeats } };
}

export async function orderOfRequests(world) {
  const add = async ({ state }) => ++state.count;
  const Counter = defineHandlers({ kind: 'Counter', state: { count: 0 }, handlers: { add } });
  const app = await start(world, Cart, Counter);
  // The order in which simultaneous replies arrive is up to the network, but each shows when its request was applied.
  const outcomesOf = async (asks) => ({
    same: await Promise.all(asks.map((ask) => ask.catch(({ code }) => code))),
  });
  const cart = app.actor(Cart, 'a');
  const observed = {
    'concurrent asks': await outcomesOf(['add', 'add', 'steal', 'add'].map((type) => cart.ask({ type }))),
    'concurrent calls': await outcomesOf([1, 2, 3, 4].map(() => Counter.of(app, 'a').add())),
  };
  await app.close();
  return observed;
}

export async function orderOfReplies(world) {
  const events = [];
  const ends = [];
  const run = () => new Promise((resolve) => ends.push(resolve));
  const Job = defineHandlers({ kind: 'Job', state: {}, handlers: { run }, ...world.chosen });
  const app = await start(world, Job);
  const observed = {};
  for (const [name, request] of Object.entries({
    'a send': (id) => app.actor(Job, id).send({ type: 'run' }),
    'a plain ask': (id) => app.actor(Job, id).ask({ type: 'run' }),
    'a call': (id) => Job.of(app, id).run(),
  })) {
    const replied = request(name).then(() => events.push('the reply'));
    await app.advance('5s');
    events.push("the handler's end");
    ends.pop()();
    await replied;
    observed[name] = { same: events.splice(0) };
  }
  await app.close();
  return observed;
}

export async function routes(world) {
  const app = await start(world, Cart);
  const handler = app.handler({ authorize: (_, { id }) => id !== 'private' });
  const get = (path) => handler(new Request(`http://localhost/actors/${path}`));
  const observed = {};
  for (const [path, body] of [
    ['carts/a'],
    ['carts/a/send', '{"type":"add"}'],
    ['carts/a/ask', '{"type":"add"}'],
    ['carts/a/ask', '{"type":"steal"}'],
    ['carts/a/ask', '{'],
    ['carts/a/ask?until=paid', '{"type":"pay"}'],
    ['carts/private'],
    ['unknown/a'],
  ]) {
    const response = await (body ? post(handler, path, body) : get(path));
    const { code, ...fields } = await response.json();
    const head = `${response.status} ${code ?? ''} ${response.headers.get('content-type')}`;
    observed[body ? `POST ${path} ${body}` : `GET ${path}`] = { includes: [head, ...fieldsOf(fields)] };
  }
  const { paths } = await (await get('openapi.json')).json();
  const operations = Object.entries(paths).flatMap(([path, item]) =>
    Object.keys(item).map((key) => `${key} ${path}`),
  );
  observed['the operations of openapi.json'] = { includes: operations };
  await app.close();
  return observed;
}
