// A service with carts and orders whose code has a bug, and the client of its operator.
import { defineHandlers, defineKind } from 'troupe/actors';
import { createMachine, fromPromise } from 'xstate';
import { clientOf } from '../../client/index.ts';
import { recordAt, startKinds } from './user-kinds.ts';

export async function start(options = {}) {
  const code = { isBroken: true, runs: [] as { cents: number; key: string }[] };
  const check = () => {
    if (code.isBroken) throw new Error('a bug');
  };
  const Cart: any = defineHandlers({
    kind: 'Cart',
    state: { step: 'open', cents: 0, mails: 0, since: new Date(0), cron: '' },
    selectableFields: ['status.state.step'],
    schedules: { bill: { cron: ({ state }) => state.cron || undefined, event: { type: 'bill' } } },
    mutations: {
      set: ({ state }, fields?: object) => void Object.assign(state, fields),
      charge({ state }) {
        check();
        state.cents += 1;
      },
      decline: ({ refuse }) => refuse('no'),
      timer: ({ timers }: any, method: string) => void timers.set('t', '1s')[method](),
      offer: ({ send }: any, { delay, method = 'decline' }: any) =>
        void send(Cart, 'b', { delay, onRefused: 'set' })[method]({ ms: 10_000 }),
      tell: ({ send }: any, id: string) => void send(Cart, id, { delay: '1s' }).bill(),
    },
    handlers: {
      async work({ state, key }: any, { ms, add = 'mails', step, mayFail }: any) {
        code.runs.push({ cents: state.cents, key });
        await clock.sleep(ms);
        if (mayFail) check();
        state[add] += 1;
        state.step = step ?? state.step;
      },
      relay: ({ call }: any, ms: number) => call(Cart, 'b').work({ ms }),
      async bill({ state }) {
        check();
        state.cents += 1;
      },
    },
    ...options,
  });
  const Order: any = defineKind({
    kind: 'Order',
    machine: createMachine({
      context: { note: 0 },
      initial: 'new',
      states: {
        new: { on: { ship: 'shipping' } },
        shipping: { invoke: { src: fromPromise(async () => check()) } },
      },
    }),
  });
  const started = await startKinds(Cart, Order);
  const { world } = started;
  const { clock, network } = world;
  const run = (work: Promise<any>) => started.run(work);
  const warnings: string[] = [];
  const api: any = clientOf({
    ...world.of('operator'),
    cluster: 'spec',
    onWarning: (text) => warnings.push(text),
  });
  const cart = api.actor(Cart, 'a');
  const send = (type: string, input?: unknown) => run(cart.send({ type, input }));
  const stored = (plural = 'carts') => recordAt(world, `${plural}_actors_troupe_dev.default.a`);
  await send('set');
  return {
    ...{ ...started, run, api, clock, code, Cart, Order, cart, send, stored, warnings },
    state: async () => (await stored())?.actor.context.state as any,
    letters: async () => (await run(api.resource('deadletters').list())).items,
    /** Delays the host's next message to such a subject until `change` is done. */
    overtake(pattern: RegExp, change: () => Promise<unknown>) {
      const pass = network.send.bind(network);
      network.send = (from, subject, ...rest) => {
        if (from.name !== 'h1' || !pattern.test(subject)) return pass(from, subject, ...rest);
        network.send = pass;
        void change().then(() => pass(from, subject, ...rest));
        return 1;
      };
    },
  };
}
