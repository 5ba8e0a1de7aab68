// Kinds of handlers that use every sort of call, for the specs of the dashboard.
import { defineHandlers } from 'troupe/actors';
import { z } from 'zod';

export const Wallet = defineHandlers({
  kind: 'Wallet',
  state: { cents: 10_000 },
  mutations: {
    charge({ state, refuse }, cents: number) {
      if (cents > state.cents) return refuse('not enough money');
      state.cents -= cents;
      return state.cents;
    },
  },
});

export const Mailer = defineHandlers({
  kind: 'Mailer',
  state: { sent: 0 },
  schedules: { nightly: { cron: '0 3 * * *', event: { type: 'reset' } } },
  retry: { attempts: 2 },
  mutations: {
    reset({ state }) {
      state.sent = 0;
    },
  },
  handlers: {
    async mail({ state, attempt }, subject: string) {
      if (subject === 'bounce' || (subject === 'flaky' && attempt === 1))
        throw new Error('the server is busy');
      state.sent += 1;
    },
  },
});

export const Order: any = defineHandlers({
  kind: 'Order',
  state: { customer: '', stage: 'open', cents: 0, items: [] as object[], reminders: 0 },
  selectableFields: ['status.state.customer'],
  columns: ['Customer', 'Stage', 'Cents'].map((name) => ({
    name,
    path: `.status.state.${name.toLowerCase()}`,
  })),
  inputs: { add: z.object({ sku: z.string(), cents: z.number() }) },
  queries: { total: ({ state }) => state.cents },
  mutations: {
    open({ state, timers }, { customer, remindIn = '1h' }: { customer: string; remindIn?: string }) {
      state.customer = customer;
      timers.set('reminder', remindIn).remind();
    },
    add({ state, refuse }, item) {
      if (state.stage !== 'open') return refuse('the order is already placed');
      state.items.push(item);
      state.cents += item.cents;
      return state.cents;
    },
    remind({ state, send, timers }) {
      state.reminders += 1;
      send(Mailer, state.customer).mail('Your order is waiting');
      timers.set('reminder', '24h').remind();
    },
    ship() {
      throw new RangeError('no carrier serves this address');
    },
  },
  handlers: {
    async place({ state, call, send, timers }, _: { card: string }) {
      const balance: number = await call(Wallet, state.customer).charge(state.cents);
      state.stage = 'placed';
      send(Mailer, state.customer).mail('Thank you');
      send(Mailer, state.customer, { delay: '72h' }).mail('How was it?');
      timers.cancel('reminder');
      timers.set('dispatch', '4h').ship();
      return { balance };
    },
  },
});

export const SHOP = {
  kinds: [Order, Wallet, Mailer],
  logger: { debug() {}, info() {}, warn() {}, error() {} },
};
