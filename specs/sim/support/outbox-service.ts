// The service of the outbox simulation. system/outbox-releases.spec.ts also builds it against the last release.
import { assign, enqueueActions, setup } from 'xstate';
import { actorOf, askActor, defineKind, effect } from '../../../index.ts';
import { add, Ledger } from '../../support/ledger.ts';

export { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
export { Ledger };

interface Order {
  readonly from: string;
  readonly to: string;
}

const machine = setup({
  types: {} as {
    context: Order & { failures: number; position?: number };
    events: ({ type: 'go' } & Order) | { type: 'sent' | 'outbox.failed' };
  },
  actors: { add: askActor(Ledger, 'add') },
  actions: { send: effect<Order>() },
}).createMachine({
  context: { from: '', to: '', failures: 0 },
  initial: 'idle',
  on: { 'outbox.failed': { actions: assign({ failures: ({ context }) => context.failures + 1 }) } },
  states: {
    idle: {
      on: {
        go: {
          target: 'asking',
          actions: enqueueActions(({ event: { from, to }, enqueue }) => {
            enqueue.assign({ from, to });
            for (const event of [add(1, from), { type: 'veto', reason: 'no' } as const, add(2, from)])
              enqueue.sendTo(actorOf(Ledger, to), event);
          }),
        },
      },
    },
    asking: {
      invoke: {
        id: 'add',
        src: 'add',
        input: ({ context }) => ({ id: context.to, event: add(3, context.from), timeoutMs: 3_600_000 }),
        onDone: { target: 'sending', actions: assign({ position: ({ event }) => event.output.position }) },
      },
    },
    sending: { entry: { type: 'send', params: ({ context }) => context }, on: { sent: 'finished' } },
    finished: {},
  },
});

/** `pause` runs between the effect's calls, so that crashes happen there. */
export const senderKind = (pause: () => Promise<void>) =>
  defineKind({
    kind: 'Sender',
    machine,
    effects: {
      async send({ from, to }, scope) {
        await scope.send(Ledger, to, add(4, from));
        await pause();
        await scope.send(Ledger, to, add(5, from));
        return { type: 'sent' };
      },
    },
  });
