// Traffic leaves a lost machine within 10 s, and two machines never have one load balancer IP. `SEEDS=100` runs more
// seeds, and `SEED=7` replays one.
import { diagnose, indexObjects } from '../../schemas/diagnosis/diagnose.ts';
import { ADDRESS, AddressSimulation, type Machine } from './support/address-simulation.ts';

const { SEED, SEEDS = 2 } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: Number(SEEDS) }, (_, index) => index + 1);
const TARGET_MS = 10_000;
const ALL = ['n1', 'n2', 'n3'];
const EXCLUDED = 'node.kubernetes.io/exclude-from-external-load-balancers';

/** Starts a fault, and returns the function that ends it. */
type Fault = (simulation: AddressSimulation, machine: Machine) => () => unknown;

function setting(simulation: AddressSimulation, target: object, field: string, value: unknown) {
  const before = Reflect.get(target, field);
  const set = (now: unknown) => {
    Reflect.set(target, field, now);
    simulation.refresh();
  };
  set(value);
  return () => set(before);
}

const cutOff: Fault = (simulation, machine) => setting(simulation, machine, 'cut', 'silently');
const freeze: Fault = (_, { agent, host }) => {
  for (const one of [agent, host]) one?.process.pause();
  return () => [agent, host].map((one) => one?.process.resume());
};
const LOSSES: Record<string, Fault> = {
  'cut off beside its own server': cutOff,
  disconnected: (simulation, machine) => setting(simulation, machine, 'cut', 'disconnected'),
  frozen: freeze,
  'frozen and cut off': (simulation, machine) => {
    const ends = [cutOff(simulation, machine), freeze(simulation, machine)];
    return () => ends.map((end) => end());
  },
  'without its killed agent': (simulation, machine) => {
    machine.agent.process.crash();
    return () => simulation.startAgent(machine);
  },
};
const OUTAGES: Record<string, Fault> = {
  NATS: (simulation) => setting(simulation, simulation, 'isNatsDown', true),
  "the store's leader": (simulation) => setting(simulation, simulation, 'isElecting', true),
  'all hosts': (simulation) => {
    for (const machine of simulation.machines) simulation.killHost(machine);
    return () => simulation.machines.map((machine) => simulation.startHost(machine).catch(() => {}));
  },
};

const exclude = ({ client }: AddressSimulation, { name }: Machine, value: string | null) =>
  client.patch('nodes', name, { metadata: { labels: { [EXCLUDED]: value } } });
const hasMoved = ({ holder }: AddressSimulation, from: Machine) => holder !== undefined && holder !== from;

describe.each(seeds)('seed %i', (seed) => {
  test.each(Object.keys(LOSSES))('a machine that is %s loses its traffic, and nothing else', async (loss) => {
    const simulation = await AddressSimulation.start(seed);
    const { timeline, client } = simulation;
    const lost = simulation.holder!;
    const others = ALL.filter((name) => name !== lost.name);
    simulation.losesArp = true;
    simulation.endpoints.splice(0, Number.POSITIVE_INFINITY, simulation.readyNodes);
    const objects = () =>
      timeline.until(Promise.all([client.get('nodes', lost.name), client.get('pods', lost.name)]));
    const before = await objects();
    const ends = [LOSSES[loss]!(simulation, lost), simulation.dropSoon(lost)];
    const isDone = () => hasMoved(simulation, lost) && simulation.readyNodes.length === 2;
    expect(await simulation.timeUntil(isDone)).toBeLessThanOrEqual(TARGET_MS);
    await timeline.advance(15_000);
    const [node, pod]: any[] = await objects();
    const [late, ...conditions] = node.status!.conditions!;
    expect(late).toMatchObject({ type: 'HeartbeatLate', status: 'True', reason: 'NodeLate' });
    expect([node.spec, { ...node.status, conditions }, pod]).toEqual([
      before[0].spec,
      before[0].status,
      before[1],
    ]);
    expect(diagnose(pod, indexObjects([node])).map(({ reason }) => reason)).toEqual([
      'NodeLate',
      'HeartbeatLate',
    ]);
    const taker = simulation.holder!.name;
    for (const end of ends) end();
    // The next heartbeat is due within a second.
    expect(await simulation.timeUntil(() => simulation.readyNodes.length === 3)).toBeLessThanOrEqual(2_000);
    await timeline.advance(15_000);
    expect(simulation.moves).toEqual([`+${lost.name}`, `-${lost.name}`, `+${taker}`]);
    expect(simulation.endpoints).toEqual([ALL, others, ALL]);
    const typesOf = ({ status }: typeof node) => status!.conditions!.map(({ type }: any) => type);
    expect(typesOf((await objects())[0])).toEqual(typesOf(before[0]));
    const message = `${ADDRESS} moved to node ${taker} from node ${lost.name}, because its heartbeats were late`;
    const { status }: any = await timeline.until(client.get('services', 'web'));
    expect(status!.conditions![1]).toMatchObject({ type: 'AddressMoved', reason: 'NodeLate', message });
    const { items }: { items: any[] } = await timeline.until(client.list('events'));
    const events = items.filter(({ reason }) => /^(NodeLate|HeartbeatResumed|AddressMoved)$/.test(reason!));
    expect(
      events.map(({ reason, involvedObject, count }) => `${reason} ${involvedObject!.name} ${count}`).sort(),
    ).toEqual(['AddressMoved web 1', `HeartbeatResumed ${lost.name} 1`, `NodeLate ${lost.name} 1`]);
  });

  test.each(Object.keys(OUTAGES))('an outage of %s takes no address or endpoint away', async (outage) => {
    const simulation = await AddressSimulation.start(seed);
    const before = structuredClone([simulation.moves, simulation.endpoints]);
    const end = OUTAGES[outage]!(simulation, simulation.holder!);
    await simulation.timeline.advance(30_000 + simulation.random.below(20_000));
    end();
    await simulation.timeline.advance(20_000);
    expect([simulation.moves, simulation.endpoints]).toEqual(before);
  });

  test('the loss of another machine, a slow link and short stalls leave the address where it is', async () => {
    const simulation = await AddressSimulation.start(seed);
    const { timeline, machines, moves } = simulation;
    const holder = simulation.holder!;
    const other = machines.find((machine) => machine !== holder)!;
    const endpoints = simulation.endpoints.length;
    const faults = [
      () => freeze(simulation, holder),
      () => cutOff(simulation, holder),
      () => setting(simulation, holder, 'delayMs', 3_000),
    ];
    for (const fault of faults) {
      const end = fault();
      await timeline.advance(1_500);
      end();
      await timeline.advance(5_000);
    }
    expect(simulation.endpoints).toHaveLength(endpoints);
    cutOff(simulation, other);
    simulation.dropSoon(other);
    await timeline.advance(50_000);
    expect(moves).toEqual([`+${holder.name}`]);
    expect(simulation.readyNodes).toEqual(ALL.filter((name) => name !== other.name));
  });

  test('an address leaves an excluded node within a second, but waits for the lease of one that is cut off', async () => {
    const simulation = await AddressSimulation.start(seed);
    simulation.losesArp = true;
    const first = simulation.holder!;
    await simulation.timeline.until(exclude(simulation, first, ''));
    expect(await simulation.timeUntil(() => hasMoved(simulation, first))).toBeLessThanOrEqual(1_000);
    const second = simulation.holder!;
    simulation.killHost(second);
    await simulation.timeline.advance(10_000);
    cutOff(simulation, second);
    await simulation.timeline.until(exclude(simulation, second, ''));
    expect(await simulation.timeUntil(() => hasMoved(simulation, second))).toBeLessThanOrEqual(TARGET_MS);
    expect(simulation.conflicts).toEqual([]);
  });

  test('under random faults, no two machines have the address, and one has it in the end', async () => {
    const simulation = await AddressSimulation.start(seed);
    const { timeline, clock, random, machines } = simulation;
    simulation.losesArp = seed % 2 === 0;
    const untilMs = clock.now() + 120_000;
    const pick = <T>(all: T[]) => all[random.below(all.length)]!;
    const repeat = async (faults: Fault[], machine: Machine, calmMs: number) => {
      while (clock.now() < untilMs) {
        await clock.sleep(random.below(calmMs));
        const end = pick(faults)(simulation, machine);
        // Most end near the moment at which the address moves.
        await clock.sleep(random.next() < 0.7 ? 3_000 + random.below(6_000) : random.below(20_000));
        await end();
      }
    };
    const exclusion: Fault = () => {
      const machine = simulation.holder ?? pick(machines);
      const excluded = exclude(simulation, machine, '').catch(() => {});
      return () => excluded.then(() => exclude(simulation, machine, null)).catch(() => {});
    };
    const shared = [OUTAGES.NATS!, OUTAGES["the store's leader"]!, exclusion];
    const runs = machines.map((machine) => repeat(Object.values(LOSSES), machine, 30_000));
    await timeline.until(Promise.all([...runs, repeat(shared, machines[0]!, 30_000)]));
    for (const machine of machines) await timeline.until(exclude(simulation, machine, null));
    await timeline.advance(20_000);
    expect(simulation.conflicts).toEqual([]);
    expect(
      simulation.endpoints.slice(simulation.endpoints.findIndex(({ length }) => length > 0)),
    ).not.toContainEqual([]);
    expect([simulation.holder?.name, simulation.readyNodes]).toEqual([expect.any(String), ALL]);
  });
});

test('a node claims an address between two reads, so that a partition that heals cannot hide the claim', async () => {
  const simulation = await AddressSimulation.start(1, { nodes: 2, hosts: 1 });
  const first = simulation.holder!;
  const taker = simulation.machines.find((machine) => machine !== first)!;
  const sent: string[] = [];
  simulation.network.faults = {
    onMessage(from, _to, subject) {
      const [, verb] = /\.(beat|get)\.(services|n\d)/.exec(subject) ?? [];
      if (from === `${taker.name}-agent` && verb && !taker.hasAddress) sent.push(verb);
      return 'deliver';
    },
  };
  await simulation.timeline.until(exclude(simulation, first, ''));
  await simulation.timeUntil(() => taker.hasAddress);
  expect(sent.slice(-3)).toEqual(['get', 'beat', 'get']);
});

test('a holder whose watch is out of date releases a moved address at its next renewal', async () => {
  const simulation = await AddressSimulation.start(1);
  const holder = simulation.holder!;
  simulation.network.faults = {
    onMessage(_from, to, _subject, message) {
      const isEvent = Buffer.from(message?.data ?? []).includes('"MODIFIED"');
      return isEvent && to === `${holder.name}-agent` ? 'drop' : 'deliver';
    },
  };
  await simulation.timeline.until(exclude(simulation, holder, ''));
  expect(await simulation.timeUntil(() => !holder.hasAddress)).toBeLessThanOrEqual(1_200);
});

test('an agent that restarts within 30 s keeps its address and endpoints', async () => {
  const simulation = await AddressSimulation.start(1);
  const holder = simulation.holder!;
  const before = structuredClone([simulation.moves, simulation.endpoints]);
  await simulation.timeline.until(holder.agent.handle.stop({ leavePods: true }));
  holder.agent.process.crash();
  await simulation.timeline.advance(30_000);
  await simulation.startAgent(holder);
  await simulation.timeline.advance(20_000);
  expect([simulation.moves, simulation.endpoints]).toEqual(before);
  freeze(simulation, holder);
  simulation.dropSoon(holder);
  expect(await simulation.timeUntil(() => hasMoved(simulation, holder))).toBeLessThanOrEqual(TARGET_MS);
});

test('an agent that stops together with the only host keeps its address for the next agent', async () => {
  const simulation = await AddressSimulation.start(1, { nodes: 2, hosts: 1 });
  const holder = simulation.holder!;
  simulation.killHost(simulation.machines[0]!);
  await simulation.timeline.until(holder.agent.handle.stop({ leavePods: true }));
  holder.agent.process.crash();
  await simulation.timeline.advance(30_000);
  expect(simulation.moves).toEqual([`+${holder.name}`]);
});

test.each(['cut off beside its own server', 'disconnected', 'refused'])(
  'an agent that stops while it is %s leaves its address to expire',
  async (loss) => {
    const simulation = await AddressSimulation.start(1);
    const lost = simulation.holder!;
    simulation.losesArp = true;
    if (loss === 'refused') setting(simulation, lost, 'isRefused', true);
    else LOSSES[loss]!(simulation, lost);
    await simulation.timeline.until(lost.agent.handle.stop({ leavePods: true }));
    lost.agent.process.crash();
    await simulation.timeline.advance(20_000);
    expect([hasMoved(simulation, lost), simulation.conflicts]).toEqual([true, []]);
  },
);

test('the only node keeps its address through a stall', async () => {
  const simulation = await AddressSimulation.start(1, { nodes: 1, hosts: 1 });
  const end = freeze(simulation, simulation.holder!);
  await simulation.timeline.advance(20_000);
  end();
  await simulation.timeline.advance(20_000);
  expect([simulation.moves, simulation.readyNodes]).toEqual([['+n1'], ['n1']]);
});

test.each(['Cluster', 'Local'])(
  'with the policy %s, an address without a lease moves only after the grace period',
  async (externalTrafficPolicy) => {
    const simulation = await AddressSimulation.start(1, { hasLeases: false });
    await simulation.timeline.until(
      simulation.client.patch('services', 'web', { spec: { externalTrafficPolicy } }),
    );
    const lost = simulation.holder!;
    lost.agent.process.crash();
    const tookMs = await simulation.timeUntil(() => hasMoved(simulation, lost));
    expect([Math.round(tookMs / 5_000) * 5, simulation.conflicts]).toEqual([40, []]);
  },
);

test('a node that running servers refuse gives up its address, and only then does another take it', async () => {
  const simulation = await AddressSimulation.start(1);
  const refused = simulation.holder!;
  setting(simulation, refused, 'isRefused', true);
  expect(await simulation.timeUntil(() => hasMoved(simulation, refused))).toBeLessThanOrEqual(20_000);
  expect(simulation.conflicts).toEqual([]);
});

test('a node waits while another device answers for an address, and reports that once', async () => {
  const simulation = await AddressSimulation.start(1);
  const reports = () =>
    simulation.machines.flatMap(({ events }) => events.filter((one) => /^Address/.test(one)));
  simulation.hasStranger = true;
  await simulation.timeline.until(exclude(simulation, simulation.holder!, ''));
  await simulation.timeline.advance(30_000);
  expect(simulation.holder).toBeUndefined();
  expect(reports()).toEqual([
    expect.stringMatching(
      /^AddressNotAnnounced: Node n\d cannot announce 192.0.2.200: another machine answers ARP/,
    ),
  ]);
  simulation.hasStranger = false;
  expect(await simulation.timeUntil(() => simulation.holder !== undefined)).toBeLessThanOrEqual(1_500);
});

test('a node takes an address for which an ARP proxy answers, once no former holder can have it', async () => {
  const simulation = await AddressSimulation.start(1);
  const former = simulation.holder!;
  simulation.hasStranger = true;
  await simulation.timeline.until(exclude(simulation, former, ''));
  await simulation.timeline.advance(38_000);
  expect(simulation.holder).toBeUndefined();
  expect(await simulation.timeUntil(() => hasMoved(simulation, former))).toBeLessThanOrEqual(6_000);
  await simulation.timeline.advance(60_000);
  expect([hasMoved(simulation, former), simulation.conflicts]).toEqual([true, []]);
});

test('a holder reads the store once a second, and the other nodes send only their heartbeats', async () => {
  const simulation = await AddressSimulation.start(1, { nodes: 5, hosts: 1 });
  const sent = new Map<string, number>();
  simulation.network.faults = {
    onMessage(from, _to, subject) {
      const key = `${from} ${/\.beat\.|\.get\.services\./.exec(subject)}`;
      sent.set(key, (sent.get(key) ?? 0) + 1);
      return 'deliver';
    },
  };
  await simulation.timeline.advance(20_000);
  for (const { name, hasAddress } of simulation.machines) {
    expect(sent.get(`${name}-agent .get.services.`)).toBe(hasAddress ? 20 : undefined);
    expect(sent.get(`${name}-agent .beat.`)).toBeLessThanOrEqual(hasAddress ? 40 : 20);
  }
});
