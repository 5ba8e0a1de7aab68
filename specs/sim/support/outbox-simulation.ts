// Senders that talk to a few ledgers with `sendTo`, `askActor` and `scope.send`, and a client that does not await its
// events, while services crash and stall and messages and writes are lost, duplicated and delayed.

import { assign, enqueueActions, setup } from 'xstate';
import { startHost } from '../../../actors/host.ts';
import { decodeRecord } from '../../../actors/runtime/index.ts';
import { outcomesAtRevision } from '../../../actors/runtime/ledger/outcomes.ts';
import { clientOf } from '../../../client/index.ts';
import { actorOf, askActor, defineKind, effect } from '../../../index.ts';
import { add, Ledger } from '../../support/ledger.ts';
import { CLUSTER, networkFaults, ServiceSimulation } from './service-simulation.ts';

const LEDGERS = ['l0', 'l1', 'l2'];
const FAULTS_MS = 40_000;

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
const senderKind = (pause: () => Promise<void>) =>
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

/** Returns the violations of the guarantees. Every tenth sender is deleted as soon as it has accepted its order. */
export async function simulateOutbox(seed: number, senders: number): Promise<string[]> {
  const simulation = new ServiceSimulation(seed);
  const Sender = senderKind(() => simulation.clock.sleep(3_000));
  const { timeline, clock, network, random } = simulation;
  const { world } = simulation.process('h1');
  await timeline.until(
    startHost({ world, cluster: CLUSTER, name: 'h1', limits: { ...simulation.limits, shards: 8 } }),
  );
  const services = ['s1', 's2'].map((name) =>
    simulation.serve(name, [Ledger, Sender], clock.now() + FAULTS_MS),
  );
  await timeline.advance(2_000);
  const api = clientOf({ ...simulation.process('client').world, cluster: CLUSTER });
  network.faults = networkFaults(random.fork('faults'));
  const orders = Array.from({ length: senders }, (_, index) => ({
    from: `s${index}`,
    to: LEDGERS[index % 3]!,
  }));
  const isDeleted = (index: number) => index % 10 === 0;
  const persist = async (request: () => Promise<unknown>) => {
    const isDone = () =>
      request().then(
        () => true,
        (error) => error.code === 'NOT_FOUND',
      );
    while (!(await isDone())) await clock.sleep(1_000);
  };
  const work = orders.map(async (order, index) => {
    await clock.sleep(random.below(FAULTS_MS * 0.75));
    await persist(() => api.actor(Sender, order.from).send({ type: 'go', ...order }));
    if (isDeleted(index)) await persist(() => api.actor(Sender, order.from).delete());
  });
  const acknowledged: number[] = [];
  const unawaited = Array.from({ length: 60 }, async (_, item) => {
    await clock.sleep(item * 300);
    await api
      .actor(Ledger, 'l0')
      .send(add(item, 'client'))
      .then(
        () => acknowledged.push(item),
        () => {},
      );
  });
  await timeline.advance(FAULTS_MS);
  network.faults = {};
  await timeline.until(Promise.all([...services, ...work, ...unawaited]));
  await timeline.advance(40_000);

  const violations: string[] = [];
  const check = (what: string, actual: unknown, ...allowed: unknown[]) => {
    if (!allowed.map((one) => JSON.stringify(one)).includes(JSON.stringify(actual)))
      violations.push(`seed ${seed}: ${what} is ${JSON.stringify(actual)}`);
  };
  const bucket = await timeline.until(world.store.bucket(`troupe_${CLUSTER}`));
  const stored = async (plural: string, id: string) => {
    const entry = await timeline.until(bucket.get(`${plural}_actors_troupe_dev.default.${id}`));
    if (entry?.operation !== 'put') return undefined;
    const { actor } = decodeRecord(entry.value, entry.key);
    return { ...actor, outcomes: outcomesAtRevision(actor.outcomes, entry.revision) };
  };
  const items: Record<string, number[]> = {};
  for (const id of LEDGERS) {
    const ledger = await stored('ledgers', id);
    Object.assign(items, ledger?.context.items);
    check(`the table of ${id}`, ledger?.outcomes?.deliveries?.senders, undefined);
  }
  for (const [index, order] of orders.entries()) {
    const sender = await stored('senders', order.from);
    const lengths = isDeleted(index) ? [2, 3, 4, 5] : [5];
    check(
      `what ${order.from} sent`,
      items[order.from],
      ...lengths.map((end) => [1, 2, 3, 4, 5].slice(0, end)),
    );
    const expected = isDeleted(index)
      ? undefined
      : ['finished', { ...order, failures: 1, position: 3 }, { sequence: 6 }];
    check(order.from, sender && [sender.value, sender.context, sender.outgoing], expected);
  }
  const applied = (items.client ?? []).filter((item) => acknowledged.includes(item));
  check(
    "the order of the client's events",
    applied,
    acknowledged.sort((a, b) => a - b),
  );
  return violations;
}
