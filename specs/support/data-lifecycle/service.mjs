// A user's service on the built package of a checkout. Arguments: the checkout, and the NATS options as JSON. Its parent
// calls the actors through it.
import { hash } from 'node:crypto';
import { createRequire } from 'node:module';
import { join } from 'node:path';

const [checkout, nats] = process.argv.slice(2);
const require = createRequire(join(checkout, 'package.json'));
const {
  actorOf,
  defineHandlers,
  defineKind,
  defineLog,
  deleteSelf,
  invocationOf,
  serve,
} = require('troupe/actors');
const { assign, createMachine, fromCallback, fromPromise, sendTo } = require('xstate');

const add = { actions: assign({ total: ({ context, event }) => context.total + event.amount }) };
const counter = (on) => createMachine({ context: { total: 0 }, on: { add, ...on } });
const fail = () => {
  throw new Error('the account is broken');
};

const Vault = defineKind({ kind: 'Vault', machine: counter() });
const Meter = defineKind({
  kind: 'Meter',
  machine: counter(),
  subscribes: [{ stream: 'USAGE', actor: () => 'main' }],
});
const Account = defineKind({
  kind: 'Account',
  selectableFields: ['status.context.total'],
  requestIds: { retention: '24h' },
  machine: counter({
    save: {
      actions: sendTo(
        () => actorOf(Vault, 'main'),
        ({ event }) => ({ type: 'add', amount: event.amount }),
      ),
    },
    break: { actions: assign(fail) },
    close: { actions: deleteSelf() },
  }),
  replies: { add: ({ context }) => context.total },
});
const Alarm = defineKind({
  kind: 'Alarm',
  machine: createMachine(
    {
      context: { total: 0, ms: 0 },
      initial: 'off',
      states: {
        off: { on: { set: { target: 'set', actions: assign({ ms: ({ event }) => event.ms }) } } },
        set: {
          after: { due: { target: 'off', actions: assign({ total: ({ context }) => context.total + 1 }) } },
        },
      },
    },
    { delays: { due: ({ context }) => context.ms } },
  ),
});
const Payer = defineHandlers({ kind: 'Payer', state: {}, handlers: { pay: async ({ key }) => key } });
const Till = defineHandlers({
  kind: 'Till',
  state: { count: 0 },
  // A repeat then shows that the exception is still stored.
  requestIds: { retention: '24h', rerunFailed: false },
  handlers: {
    async add({ state }, ms) {
      if (ms < 0) throw new Error(`refused at ${state.count}`);
      await new Promise((resolve) => setTimeout(resolve, ms));
      return ++state.count;
    },
  },
});

// Its state is large enough to be stored once.
const Diary = defineHandlers({
  kind: 'Diary',
  state: { lines: [] },
  ...(defineLog && { log: defineLog() }),
  handlers: {
    write({ state, log }, lines) {
      state.lines = lines;
      log?.append(...lines);
      log?.trim({ keep: 100 });
      return log !== undefined;
    },
    correct({ log }, lines) {
      log.trim({ newest: lines.length });
      for (const line of lines) {
        log.append(line, 'dropped');
        log.trim({ newest: 1 });
      }
    },
    lines: ({ state }) => state.lines,
  },
});

const Reminder = defineHandlers({
  kind: 'Reminder',
  state: { set: 0, rung: [] },
  requestIds: { retention: '24h' },
  mutations: {
    set({ state, timers }, delay) {
      state.set += 1;
      timers.set(`${state.set}`, delay).ring(state.set);
      return state.set;
    },
    ring: ({ state }, number) => void state.rung.push(number),
  },
  queries: { rung: ({ state }) => state.rung },
});

// The input of its invocation is nowhere else in its state.
const Import = defineKind({
  kind: 'Import',
  machine: createMachine({
    initial: 'idle',
    on: { start: '.running' },
    states: {
      idle: {},
      running: {
        invoke: {
          id: 'reader',
          src: fromCallback(({ input, receive, sendBack }) =>
            receive(() => sendBack({ type: 'read', text: input.trim() })),
          ),
          input: ({ event }) => event.text,
        },
        initial: 'ready',
        on: {
          check: { target: '.reading', actions: sendTo('reader', { type: 'read' }) },
          read: { target: '.ready', actions: assign({ text: ({ event }) => event.text }) },
        },
        states: { ready: {}, reading: {} },
      },
    },
  }),
  replies: { check: ({ context }) => context.text },
});

// Their work fails with its idempotency key as the message, until `fix` names the actor.
const fixed = new Set();
const keyIfFixed = (id, key) => (fixed.has(id) ? key : Promise.reject(new Error(key)));
const Parcel = defineKind({
  kind: 'Parcel',
  machine: createMachine({
    initial: 'packed',
    states: {
      packed: { on: { ship: 'shipping' } },
      shipping: {
        invoke: {
          src: fromPromise(async ({ input, self }) => keyIfFixed(input, invocationOf(self).key)),
          input: ({ self }) => self.id,
          onDone: { target: 'shipped', actions: assign({ key: ({ event }) => event.output }) },
        },
      },
      shipped: {},
    },
  }),
});
const Courier = defineHandlers({
  kind: 'Courier',
  state: { key: '' },
  handlers: {
    ship: async ({ state, id, key }) => (state.key = await keyIfFixed(id, key)),
    carry: async ({ state, id }, load) => (state.key = await keyIfFixed(id, hash('sha256', load))),
  },
  queries: { fix: ({ id }) => void fixed.add(id), key: ({ state }) => state.key },
});

const Purse = defineHandlers({
  kind: 'Purse',
  state: { refunded: [], settled: [] },
  mutations: {
    pay({ send, timers }, number) {
      send(Purse, 'full', { delay: '8s', onRefused: 'refund' }).credit(number);
      send(Purse, 'full').credit(number);
      timers.set('settle', new Date(number)).settle(number);
      send(Purse, 'main').order(number);
    },
    count: ({ state }, number) => void state.settled.push(number),
    credit: ({ refuse }) => refuse('the purse is full'),
    refund: ({ state }, { input }) => void state.refunded.push(input),
    settle: ({ state, dueAt }, number) => (fixed.has(number) ? state.settled.push(dueAt) : fail()),
  },
  // The shop keeps its call until the order is retried.
  handlers: {
    order: ({ call }, number) => call(Purse, 'shop').charge(number),
    async charge({ call }, number) {
      await call(Purse, 'till').count(number);
      if (!fixed.has(number)) fail();
    },
  },
  queries: { fix: (_, number) => void fixed.add(number), read: ({ state }) => state },
});

// A failed call leaves an entry for review, and a run in its receipt.
const Hook = defineHandlers({
  kind: 'Hook',
  state: { counted: [] },
  requestIds: { retention: '24h', rerunFailed: true },
  mutations: { count: ({ state }, number) => void state.counted.push(number) },
  handlers: {
    async notify({ call }, number) {
      await call(Hook, 'till').count(number);
      if (!fixed.has(`hook ${number}`)) throw new Error('the hook is broken');
    },
  },
  queries: { fix: (_, number) => void fixed.add(`hook ${number}`), read: ({ state }) => state.counted },
});

// It has enough calls for a pack, and then waits for its gate.
const Survey = defineHandlers({
  kind: 'Survey',
  state: { count: 0, answers: [] },
  handlers: {
    answer: async ({ state }) => `${++state.count}`.padEnd(1_000),
    async run({ state, call }) {
      const answers = await Promise.all(Array.from({ length: 12 }, () => call(Survey, 'voter').answer()));
      await call(Survey, 'gate').answer();
      state.answers.push(...answers.map(Number));
    },
  },
  queries: { read: ({ state }) => state },
});

const Lounge = defineKind({
  kind: 'Lounge',
  presence: { joined: 'joined', left: 'left' },
  machine: createMachine({
    context: { online: [] },
    on: {
      joined: { actions: assign({ online: ({ context, event }) => [...context.online, event.caller] }) },
      left: {
        actions: assign({
          online: ({ context, event }) => context.online.filter((one) => one !== event.caller),
        }),
      },
    },
  }),
});

const kinds = {
  Hook,
  Lounge,
  Survey,
  Courier,
  Parcel,
  Account,
  Alarm,
  Diary,
  Import,
  Meter,
  Payer,
  Purse,
  Reminder,
  Till,
  Vault,
};
const app = await serve({
  nats: JSON.parse(nats),
  kinds: Object.values(kinds),
  streams: { USAGE: ['usage.>'] },
});

/** Continues a projection into this table until it has caught up. */
async function project(table) {
  const prune = (below) => {
    for (const [id, { sequence }] of Object.entries(table)) if (sequence < below) delete table[id];
  };
  const projection = await app.project(Account, { name: 'totals', prune }, (changes) => {
    for (const { id, deleted, context, sequence } of changes)
      if (deleted) delete table[id];
      else table[id] = { total: context.total, sequence };
  });
  await projection.caughtUp().finally(() => projection.close());
  return table;
}

/** A projection refuses the account `main`, which is then set aside. */
async function setAside() {
  const projection = await app.project(Account, { name: 'picky', prune() {} }, (changes) => {
    if (changes.some(({ id }) => id === 'main')) throw new Error('not this one');
  });
  while (!(await app.failures(Account)).some(({ name }) => name === 'picky'))
    await new Promise((resolve) => setTimeout(resolve, 200));
  await app.actor(Account, 'main').cancel();
  await projection.caughtUp().finally(() => projection.close());
  return true;
}

let page;

/** Replaces the one follower of the lounge. */
async function follow(caller) {
  const handler = app.handler({ authorize: () => ({ caller }) });
  const { body } = await handler(new Request('http://localhost/actors/lounges/main/watch'));
  await page?.cancel();
  page = body;
}

process.on('message', ({ call, kind, id, method, args }) => {
  const handlers = kinds[kind].of?.(app, id);
  const actor = handlers?.[method] ? handlers : app.actor(kinds[kind], id);
  (({ project, setAside, follow })[method]?.(...args) ?? actor[method](...args)).then(
    (value) => process.send({ call, value }),
    (error) => process.send({ call, error: `${error.code}: ${error.message}` }),
  );
});
process.on('disconnect', () => process.exit(1));
process.send({ call: 'start' });
