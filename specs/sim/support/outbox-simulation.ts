// Senders that talk to a few ledgers with `sendTo`, `askActor` and `scope.send`, and a client that does not await its
// events, while services crash and stall and messages and writes are lost, duplicated and delayed.

import { startHost } from '../../../actors/host.ts';
import { decodeRecord } from '../../../actors/runtime/index.ts';
import { outcomesAtRevision } from '../../../actors/runtime/ledger/outcomes.ts';
import { clientOf } from '../../../client/index.ts';
import { add, Ledger } from '../../support/ledger.ts';
import * as current from './outbox-service.ts';
import { CLUSTER, networkFaults, ServiceSimulation } from './service-simulation.ts';

const LEDGERS = ['l0', 'l1', 'l2'];
const FAULTS_MS = 40_000;

export type OutboxService = typeof current;

export interface Releases {
  readonly former: OutboxService;
  /** `mixed`: one service runs each release. `rollback`: each start in the second half runs the former. */
  readonly plan: 'mixed' | 'rollback';
}

/** Returns the violations of the guarantees. Every tenth sender is deleted as soon as it has accepted its order. */
export async function simulateOutbox(seed: number, senders: number, releases?: Releases): Promise<string[]> {
  const simulation = new ServiceSimulation(seed);
  const pause = () => simulation.clock.sleep(3_000);
  const Sender = current.senderKind(pause);
  const { timeline, clock, network, random } = simulation;
  const { world } = simulation.process('h1');
  await timeline.until(
    startHost({ world, cluster: CLUSTER, name: 'h1', limits: { ...simulation.limits, shards: 8 } }),
  );
  const endsAt = clock.now() + FAULTS_MS;
  const start: typeof current.startKindHosts = (options) => {
    const isFormer =
      releases && (releases.plan === 'mixed' ? options.name === 's2' : clock.now() >= endsAt - FAULTS_MS / 2);
    if (!isFormer) return current.startKindHosts(options);
    const { former } = releases;
    return former.startKindHosts({ ...options, definitions: [former.Ledger, former.senderKind(pause)] });
  };
  const crashAt = releases?.plan === 'rollback' ? endsAt - FAULTS_MS / 2 : undefined;
  const services = ['s1', 's2'].map((name) =>
    simulation.serve(name, [Ledger, Sender], endsAt, { start, crashAt }),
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
  // Only a receiver that is in memory recovers lost acks.
  for (const id of LEDGERS) void persist(() => api.actor(Ledger, id).ask({ type: 'count', from: '' }));
  await timeline.advance(60_000);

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
    const entries = Object.values(ledger?.outcomes?.deliveries?.senders ?? {});
    // The former release keeps an entry that names its sender, if the ack was lost.
    check(`the table of ${id}`, releases ? entries.filter(([, , key]) => !key) : entries, []);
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
