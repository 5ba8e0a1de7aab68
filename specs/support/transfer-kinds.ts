// Handlers that move money with `call` and `send`.
import { defineHandlers } from 'troupe/actors';

export const PAYERS = Array.from({ length: 20 }, (_, index) => `p${index}`);

/** Each run of a transfer awaits `midway` between its credit and its debit. */
export function transferKinds(midway: (id: string) => unknown = () => {}) {
  const Payer = defineHandlers({
    kind: 'Payer',
    state: { debits: 0 },
    queries: { debits: ({ state }) => state.debits },
    handlers: {
      async transfer({ state, id, call, send }) {
        send(Bank, 'main').count('notices');
        await call(Bank, 'main').count('credits');
        await midway(id);
        state.debits += 1;
        send(Bank, 'main', { delay: 200 }).count('reminders');
      },
      async circle({ id, call }): Promise<void> {
        await call(Bank, 'main').circle(id);
      },
    },
  });
  const Bank = defineHandlers({
    kind: 'Bank',
    state: { credits: 0, notices: 0, reminders: 0 },
    queries: { counts: ({ state }) => state },
    handlers: {
      count: async ({ state }, what: 'credits' | 'notices' | 'reminders') => ++state[what],
      circle: ({ call }, payer: string): Promise<void> => call(Payer, payer).circle(),
    },
  });
  return { Payer, Bank };
}
