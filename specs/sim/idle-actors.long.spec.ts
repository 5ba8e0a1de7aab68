// Lists and watches of a kind that the views omit, compared with the store's log, while hosts and services crash and
// stall. `SEEDS=100` runs more seeds, and `SEED=7` replays one.
import { startHost } from '../../actors/host.ts';
import { objectRevisionOf, recordIn } from '../../actors/runtime/index.ts';
import { clientOf } from '../../client/index.ts';
import type { Entry } from '../../messaging/ports.ts';
import { CARTS, Cart, cartNames, REMINDER_MS } from '../support/idle-actors.ts';
import { CLUSTER, ServiceSimulation } from './support/service-simulation.ts';

const { SEED, SEEDS = 2 } = process.env;
const FAULTS_MS = 40_000;
const NAMES = cartNames(24);
const limits = { shards: 4, idleRecordBytes: 8_000 };

/** The name and resource version of each cart in state `open` at a revision. */
function openAt(log: readonly Entry[], upTo: number): string[] {
  const newest = new Map(log.filter(({ revision }) => revision <= upTo).map((entry) => [entry.key, entry]));
  return [...newest.values()]
    .flatMap((entry) => {
      const record = recordIn(entry);
      if (record?.actor.value !== 'open') return [];
      return `${record.object.metadata.name} ${objectRevisionOf({ record, revision: entry.revision })}`;
    })
    .sort();
}

const versionOf = ({ metadata }: any) => `${metadata.name} ${metadata.resourceVersion}`;

async function runHost(simulation: ServiceSimulation, name: string, untilMs: number): Promise<void> {
  const { clock, random } = simulation;
  for (;;) {
    const process = simulation.process(name);
    const host = await startHost({ world: process.world, cluster: CLUSTER, name, limits });
    await clock.sleep(5_000 + random.below(15_000));
    if (clock.now() > untilMs) return;
    process.pause();
    await clock.sleep(random.below(3_000));
    process.crash();
    host.crash();
  }
}

async function startSimulation(seed: number) {
  const simulation = new ServiceSimulation(seed, limits);
  const { timeline, clock, network, random } = simulation;
  const untilMs = clock.now() + FAULTS_MS;
  await timeline.until(
    startHost({ world: simulation.process('h1').world, cluster: CLUSTER, name: 'h1', limits }),
  );
  const log: Entry[] = [];
  void (async () => {
    const bucket = await network.store('log').bucket(`troupe_${CLUSTER}`);
    for await (const event of bucket.watch({ filter: `${CARTS}.>` }))
      if (event.type === 'entry') log.push(event.entry);
  })();
  void runHost(simulation, 'h2', untilMs);
  for (const name of ['s1', 's2']) void simulation.serve(name, [Cart], untilMs);
  await timeline.advance(2_000);
  network.faults = {
    onMessage: () => ({ delayMs: random.below(10) }),
    onWatch: (client) =>
      client.startsWith('h') && random.next() < 0.3 ? { delayMs: random.below(40) } : 'ok',
  };
  const api = clientOf({ ...simulation.process('client').world, cluster: CLUSTER });
  /** Errors are expected while processes are down. */
  const repeat = async (pauseMs: number, work: () => Promise<unknown>) => {
    while (clock.now() < untilMs)
      await Promise.all([work().catch(() => {}), clock.sleep(random.below(pauseMs))]);
  };
  return { simulation, log, api, repeat };
}

test.each(SEED ? [Number(SEED)] : Array.from({ length: Number(SEEDS) }, (_, at) => at + 1))(
  'lists are snapshots, a watch follows the store, and every timer fires (seed %i)',
  async (seed) => {
    const { simulation, log, api, repeat } = await startSimulation(seed);
    const { timeline, clock, network, random } = simulation;
    const fieldSelector = 'state=open';
    const write = () => {
      const name = NAMES[random.below(NAMES.length)]!;
      const type = (['add', 'add', 'add', 'add', 'pay', 'leave', 'delete', 'delete'] as const)[
        random.below(8)
      ]!;
      return type === 'delete' ? api.delete('carts', name) : api.actor(Cart, name).send({ type });
    };
    const lists: [number, string[]][] = [];
    const list = async () => {
      const items: string[] = [];
      for (let token: string | undefined; ; await clock.sleep(random.below(300))) {
        const page = await api.list('carts', { fieldSelector, limit: 3, continue: token });
        items.push(...page.items.map(versionOf));
        token = page.metadata.continue;
        if (!token) return lists.push([Number(page.metadata.resourceVersion), items.sort()]);
      }
    };
    const watched = new Map<string, string>();
    const misreported: string[] = [];
    const watch = async () => {
      await clock.sleep(FAULTS_MS * (0.3 + random.next() / 2));
      for await (const { type, object } of api.watch('carts', { fieldSelector })) {
        if (type === 'BOOKMARK') continue;
        if (watched.has(object.metadata.name) === (type === 'ADDED'))
          misreported.push(`${type} ${versionOf(object)}`);
        if (type === 'DELETED') watched.delete(object.metadata.name);
        else watched.set(object.metadata.name, versionOf(object));
      }
    };
    void watch();
    const writers = Array.from({ length: 6 }, () => repeat(1_000, write));
    await timeline.until(Promise.all([...writers, repeat(2_000, list), repeat(2_000, list)]));
    network.faults = {};
    await timeline.advance(30_000);
    expect(lists.length).toBeGreaterThan(5);
    expect(lists).toEqual(lists.map(([revision]) => [revision, openAt(log, revision)]));
    expect(misreported).toEqual([]);
    expect([...watched.values()].sort()).toEqual(openAt(log, Number.POSITIVE_INFINITY));
    await timeline.advance(REMINDER_MS);
    expect((await timeline.until(api.list('carts', { fieldSelector: 'state=left' }))).items).toEqual([]);
  },
);
