// Two replicas consume a stream while they crash and stall, and while messages, writes, deliveries and acknowledgements
// are lost, duplicated and delayed. `SEEDS=100` runs more seeds, and `SEED=7` replays one.

import { startHost } from '../../actors/host.ts';
import { consumerOf } from '../../actors/machines/index.ts';
import { clientOf } from '../../client/index.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { jetStreamOf } from '../../messaging/jetstream.ts';
import type { NetworkFaults } from '../../messaging/memory/index.ts';
import { add, Journal, STREAMS } from '../support/journal.ts';
import { CLUSTER, networkFaults, ServiceSimulation } from './support/service-simulation.ts';

const FAULTS_MS = 60_000;
const [MESSAGES, ACTORS] = [240, 6];
const { SEED, SEEDS = 2 } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: Number(SEEDS) }, (_, index) => index + 1);

class StreamSimulation extends ServiceSimulation {
  isLossy = true;

  override process(name: string) {
    const process = super.process(name);
    const { store } = process.world;
    const jetStream = jetStreamOf(store);
    const isLost = () => this.isLossy && this.random.next() < 0.05;
    const overrides: Partial<typeof jetStream> = {
      fetch: async (...args) => (await jetStream.fetch(...args)).filter(() => !isLost()),
      ack: (ref, receipts) =>
        jetStream.ack(
          ref,
          receipts.filter(() => !isLost()),
        ),
    };
    const get = (target: typeof jetStream, key: keyof typeof jetStream) => overrides[key] ?? target[key];
    Object.assign(store, { jetStream: new Proxy(jetStream, { get }) });
    return process;
  }
}

test.each(seeds)('seed %d applies each message once and in order', async (seed) => {
  const simulation = new StreamSimulation(seed);
  const { timeline, clock, network, random } = simulation;
  const { world } = simulation.process('h1');
  const jetStream = jetStreamOf(world.store);
  await jetStream.createStream('ITEMS', STREAMS.ITEMS);
  await timeline.until(
    startHost({ world, cluster: CLUSTER, name: 'h1', limits: { ...simulation.limits, shards: 8 } }),
  );
  const services = ['s1', 's2'].map((name) => simulation.serve(name, [Journal], clock.now() + FAULTS_MS));
  const client = simulation.process('client').world;
  const dead = new Set<number>();
  client.bus.subscribe('troupe.sim.dead.>', ({ data }) => dead.add((decode(data) as any).sequence));
  const faults = networkFaults(random.fork('faults'));
  const onMessage: NetworkFaults['onMessage'] = (from, to, ...rest) =>
    [from, to].includes('client') ? 'deliver' : faults.onMessage!(from, to, ...rest);
  network.faults = { ...faults, onMessage };
  const expected: number[][] = Array.from({ length: ACTORS }, () => []);
  const poison: number[] = [];
  for (let item = 1; item <= MESSAGES; item += 1) {
    const actor = item <= ACTORS ? item - 1 : random.below(ACTORS);
    const bad = item > ACTORS ? [{}, { type: 'veto' }, { type: 'throw' }][random.below(30)] : undefined;
    (bad ? poison : expected[actor]!).push(item);
    client.bus.publish(`items.a${actor}`, encode(bad ?? add(item)));
    if (item % 8 === 0) await timeline.advance((FAULTS_MS / MESSAGES) * 8);
  }
  network.faults = {};
  simulation.isLossy = false;
  await timeline.until(Promise.all(services));
  await timeline.advance(30_000);

  const api = clientOf({ ...client, cluster: CLUSTER });
  const journals = await timeline.until(
    Promise.all(expected.map((_, at) => api.actor(Journal, `a${at}`).get())),
  );
  expect(journals.map(({ status }) => status.context.items)).toEqual(expected);
  expect([...dead].sort((a, b) => a - b)).toEqual(poison);
  const ref = await jetStream.open(consumerOf(CLUSTER, Journal.kind, Journal.subscribes![0]!));
  const { pending, deliveries } = await jetStream.position(ref);
  expect(pending).toBe(0);
  expect(deliveries).toBeGreaterThan(MESSAGES);
});
