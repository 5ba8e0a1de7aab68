// Accounts that book deposits, with a bug in one of the places where users' code runs.
import { assign, createMachine, enqueueActions, fromCallback, fromPromise, sendParent } from 'xstate';
import {
  actorOf,
  defer,
  defineHandlers,
  defineKind,
  defineLog,
  invocationOf,
  withRetry,
} from '../../../library/actors/index.ts';

export type Bug = 'throw' | 'unstorable' | 'oversized' | 'hang';

const VALUES: Bug[] = ['throw', 'unstorable', 'oversized'];
const ALL: Bug[] = [...VALUES, 'hang'];

/** The bugs that each place can have. */
export const PLACES = {
  'subscription actor': ['throw'],
  'subscription event': ['throw'],
  guard: ['throw'],
  action: VALUES,
  status: ['throw'],
  timer: ['throw', 'unstorable'],
  invocation: ALL,
  onDone: VALUES,
  log: ['oversized'],
  callback: ['throw'],
  'retry policy': ['throw', 'hang'],
  'last attempt': ['throw', 'hang'],
  'child machine': ['throw', 'hang'],
  effect: ALL,
  mutation: VALUES,
  'named timer': ['throw'],
  handler: ALL,
  'handler with retry': ['throw', 'hang'],
  'handler after a call': ['throw', 'hang'],
} satisfies Record<string, Bug[]>;

export type Place = keyof typeof PLACES;

/** Above the size of an object, a result and a log entry. */
const OVERSIZED = 'x'.repeat(1_100_000);

export interface World {
  readonly place: Place;
  readonly bug: Bug;
  /** The accounts in which the bug shows. */
  readonly broken: Set<string>;
  /** By deposit: the idempotency keys that the outside world has seen. */
  readonly keys: Map<string, Set<string>>;
}

function subscriptionsOf(world: World): any {
  const actor = ({ tokens: [, id] }: any) => run(world, 'subscription actor', id) ?? id;
  const event = ({ tokens: [, id], headers, json }: any) => ({
    ...json(),
    input: run(world, 'subscription event', id) ?? Number(headers.Cents),
  });
  return [{ stream: 'DEPOSITS', subject: 'deposits.*', actor, event }];
}

/** Each release adds a field, which needs no upgrade. */
const fieldsOf = (release: number) =>
  Object.fromEntries(Array.from({ length: release }, (_, index) => [`release${index + 1}`, true]));

/** `release` tells two releases of the kinds apart. */
export function kindsOf(world: World, release: number) {
  const Fees = defineHandlers({
    kind: 'Fee',
    state: { paid: 0 },
    handlers: { pay: async ({ state }, _cents: number) => (state.paid += 1) },
  });
  const Account: any = world.place.startsWith('handler')
    ? handlersOf(world, release, Fees)
    : ['mutation', 'named timer'].includes(world.place)
      ? mutationsOf(world, release)
      : machineOf(world, release);
  const pay = enqueueActions(({ enqueue, event }: any) => {
    for (const input of event.cents) enqueue.sendTo(actorOf(Account, event.to), { type: 'deposit', input });
  });
  const Payer: any = defineKind({
    kind: 'Payer',
    machine: createMachine({ on: { pay: { actions: pay } } } as any),
  });
  return { Account, Payer, Fees };
}

/** A value to store, unless the bug strikes here. */
function run({ place, bug, broken }: World, here: Place, id: string): unknown {
  return place === here && broken.has(id) ? outcomeOfBug(bug, id) : null;
}

/** Throws, or returns what code with this bug returns. */
export function outcomeOfBug(bug: Bug, id: string): unknown {
  if (bug === 'throw') throw new TypeError(`no tariff for "${id}"`);
  return bug === 'hang' ? new Promise(() => {}) : bug === 'oversized' ? OVERSIZED : new WeakMap();
}

function outside({ keys }: World, id: string, cents: number, key: string): void {
  keys.set(`${id} ${cents}`, (keys.get(`${id} ${cents}`) ?? new Set()).add(key));
}

function handlersOf(world: World, release: number, Fees: any) {
  const { place } = world;
  return defineHandlers({
    kind: 'Account',
    state: { booked: [] as number[], note: undefined, ...fieldsOf(release) },
    subscribes: subscriptionsOf(world),
    retry: place === 'handler with retry' ? { attempts: 2 } : undefined,
    handlers: {
      async deposit({ state, id, key, call }: any, cents: number) {
        outside(world, id, cents, key);
        if (place === 'handler after a call') await call(Fees, id).pay(cents);
        state.booked.push(cents);
        state.note = await run(world, place, id);
      },
    },
  } as any);
}

function mutationsOf(world: World, release: number) {
  const book = ({ state, id }: any, cents: number) => {
    state.booked.push(cents);
    state.note = run(world, world.place, id);
  };
  const bookLater = ({ timers }: any, cents: number) => timers.set(`${cents}`, 10).book(cents);
  return defineHandlers({
    kind: 'Account',
    state: { booked: [], note: undefined, ...fieldsOf(release) },
    subscribes: subscriptionsOf(world),
    mutations: { book, deposit: world.place === 'mutation' ? book : bookLater },
  });
}

function machineOf(world: World, release: number) {
  const { place } = world;
  const Entries = defineLog();
  const book = (here: Place) =>
    assign(({ context, self, event }: any) => ({
      booked: [...context.booked, context.cents],
      note: run(world, here, self.id) ?? event.output ?? context.note,
    }));
  const booked = { target: 'idle', actions: book('onDone') };
  const input = ({ context }: any) => ({ id: context.id, cents: context.cents });
  const transfer = (here: Place) =>
    fromPromise(async ({ input: { id, cents }, self }: any) => {
      outside(world, id, cents, invocationOf(self).key);
      return run(world, here, id);
    });
  const invoking = (src: unknown, onDone: object = booked) => ({
    invoke: { id: 'transfer', src, input, onDone },
  });
  const child = createMachine({
    context: ({ input: given }: any) => given,
    invoke: {
      src: transfer('child machine'),
      input: ({ context }: any) => context,
      onDone: { actions: sendParent({ type: 'done' }) },
    },
  } as any);
  const listen = fromCallback(({ input: { id }, sendBack }: any) => {
    run(world, 'callback', id);
    sendBack({ type: 'done' });
  });
  const append = Entries.append(({ event }: any) => event.output);
  const working: Partial<Record<Place, object>> = {
    timer: { after: { 10: { target: 'idle', actions: book('timer') } } },
    invocation: invoking(transfer('invocation')),
    onDone: invoking(transfer('invocation')),
    log: invoking(transfer('log'), {
      target: 'idle',
      actions: [append, assign({ booked: ({ context }: any) => [...context.booked, context.cents] })],
    }),
    callback: invoking(listen),
    'retry policy': invoking(withRetry(transfer('retry policy'), { attempts: Infinity, timeoutMs: 30_000 })),
    'last attempt': invoking(withRetry(transfer('last attempt'), { attempts: 2, timeoutMs: 30_000 })),
    'child machine': invoking(child),
    effect: { entry: { type: 'transfer', params: input } },
  };
  const deposit = {
    guard: ({ context }: any) => !run(world, 'guard', context.id),
    target: 'working',
    actions: assign(({ event, self }: any) => ({ cents: event.input, note: run(world, 'action', self.id) })),
  };
  const machine = createMachine({
    context: { id: '', booked: [], cents: 0, note: null, ...fieldsOf(release) },
    entry: assign({ id: ({ self }: any) => self.id }),
    initial: 'idle',
    states: {
      idle: { on: { deposit } },
      working: {
        on: { deposit: { actions: defer() }, done: booked },
        ...(working[place] ?? { always: booked }),
      },
    },
  } as any);
  return defineKind({
    kind: 'Account',
    machine,
    subscribes: subscriptionsOf(world),
    log: Entries,
    effects: { transfer: async ({ id }: any) => ({ type: 'done', output: await run(world, 'effect', id) }) },
    status({ context: { id, booked: all, cents, note } }: any) {
      if (cents > 0) run(world, 'status', id);
      return { state: { booked: all }, note };
    },
  } as any);
}
