// A property test of three hosts that schedule arbitrary pods in any order: no node is overcommitted, and required
// affinity and spread rules hold in the end.

import fc from 'fast-check';
import { Reservations } from '../../../../actors/node/agent/resources/reservations.ts';
import { podRequestsOf } from '../../../../actors/pod/requests.ts';
import { PlacedPods } from '../../../../actors/pod/scheduling/placed-pods.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { ConcurrentSchedulers, HOSTS } from '../../../support/concurrent-schedulers.ts';
import { nodeObject, podObject } from '../../../support/scheduling-fixture.ts';

const GIB = 2 ** 30;
const GPU = 'example.com/gpu';
const ZONE = 'topology.kubernetes.io/zone';
const NODES = 4;
const RUNS = Number(process.env.RUNS ?? 60);

const CAPACITY = {
  cpuMillis: 2_000,
  memoryBytes: 4 * GIB,
  pods: 5,
  storageBytes: 8 * GIB,
  extended: { [GPU]: 2 },
};
const ALLOCATABLE = { cpu: '2', memory: '4Gi', pods: '5', 'ephemeral-storage': '8Gi', [GPU]: '2' };

const nodes = Array.from({ length: NODES }, (_, n) =>
  nodeObject(`n${n}`, { labels: { [ZONE]: n % 2 === 0 ? 'a' : 'b' }, allocatable: ALLOCATABLE }),
);
const zoneOf = (node: string) => (Number(node.slice(1)) % 2 === 0 ? 'a' : 'b');

const selecting = (app: string) => ({ topologyKey: ZONE, labelSelector: { matchLabels: { app } } });
const RULES = {
  none: {},
  far: {
    affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [selecting('far')] } },
  },
  spread: {
    topologySpreadConstraints: [{ ...selecting('spread'), maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule' }],
  },
};
type Rule = keyof typeof RULES;

interface PodParams {
  readonly rule: Rule;
  readonly cpu: number;
  readonly memory: number;
  readonly storage: number;
  readonly gpus: number;
  readonly port: number | undefined;
}

const podParams: fc.Arbitrary<PodParams> = fc.record({
  rule: fc.constantFrom<Rule>('none', 'far', 'spread'),
  cpu: fc.integer({ min: 0, max: 12 }),
  memory: fc.integer({ min: 0, max: 3 }),
  storage: fc.integer({ min: 0, max: 5 }),
  gpus: fc.integer({ min: 0, max: 2 }),
  port: fc.option(fc.integer({ min: 80, max: 82 }), { nil: undefined, freq: 3 }),
});

function podOf({ rule, cpu, memory, storage, gpus, port }: PodParams, index: number): Pod {
  const requests = {
    cpu: `${cpu * 100}m`,
    memory: `${memory}Gi`,
    'ephemeral-storage': `${storage}Gi`,
    ...(gpus > 0 && { [GPU]: String(gpus) }),
  };
  const ports = port === undefined ? undefined : [{ containerPort: port, hostPort: port }];
  return podObject(`p${index}`, { labels: { app: rule }, requests, ports, spec: RULES[rule] });
}

/** A move runs a pod's next step, or advances a host's view. */
const moves = fc.array(
  fc.oneof(
    { weight: 3, arbitrary: fc.record({ pod: fc.nat({ max: 11 }) }) },
    { weight: 1, arbitrary: fc.record({ host: fc.nat({ max: HOSTS - 1 }), shows: fc.nat({ max: 6 }) }) },
  ),
  { maxLength: 120 },
);

const placing = fc.record({ pods: fc.array(podParams, { minLength: 2, maxLength: 12 }), moves });

type Move = { pod: number } | { host: number; shows: number };

/** Plays the moves and then runs to completion, checking node capacity after each move. */
async function play({
  pods,
  moves: all,
}: {
  pods: PodParams[];
  moves: Move[];
}): Promise<ConcurrentSchedulers> {
  const hosts = new ConcurrentSchedulers(nodes, Array(NODES).fill(CAPACITY), pods.map(podOf));
  for (const move of all) {
    if ('shows' in move) hosts.advanceView(move.host, move.shows);
    else await hosts.step(move.pod % pods.length);
    expectNoOvercommit(hosts);
  }
  await hosts.finish();
  expectNoOvercommit(hosts);
  return hosts;
}

const onNode = ({ pods }: ConcurrentSchedulers, node: string) =>
  pods.filter(({ object }) => (object.spec as { nodeName?: string }).nodeName === node);

function expectNoOvercommit(hosts: ConcurrentSchedulers): void {
  for (const { metadata } of nodes) {
    const all = onNode(hosts, metadata.name).map(({ object }) => podRequestsOf(object));
    const sum = (of: (one: (typeof all)[number]) => number) => all.reduce((total, one) => total + of(one), 0);
    const used = {
      cpuMillis: sum(({ cpuMillis }) => cpuMillis),
      memoryBytes: sum(({ memoryBytes }) => memoryBytes),
      pods: all.length,
      storageBytes: sum(({ storageBytes = 0 }) => storageBytes),
      gpus: sum(({ extended = {} }) => extended[GPU] ?? 0),
    };
    const ports = all.flatMap(({ hostPorts }) => hostPorts.map(({ port }) => port));
    const isOvercommitted =
      used.cpuMillis > CAPACITY.cpuMillis ||
      used.memoryBytes > CAPACITY.memoryBytes ||
      used.pods > CAPACITY.pods ||
      used.storageBytes > CAPACITY.storageBytes ||
      used.gpus > CAPACITY.extended[GPU]!;
    expect({ node: metadata.name, isOversold: isOvercommitted && used, ports }).toEqual({
      node: metadata.name,
      isOversold: false,
      ports: [...new Set(ports)],
    });
  }
}

const nodeOf = ({ spec }: KubeObject) => (spec as { nodeName?: string }).nodeName;

/** Returns the final zones of the pods with this rule, in binding order. */
function settled({ pods, log }: ConcurrentSchedulers, rule: Rule) {
  return pods
    .filter(({ object, state }) => state === 'settled' && object.metadata.labels!.app === rule)
    .map(({ key, object }) => {
      const last = (value: string) =>
        log.findLastIndex((entry) => entry.key === key && entry.value === value);
      return { key, zone: zoneOf(nodeOf(object)!), boundAt: last('bound') };
    })
    .sort((left, right) => left.boundAt - right.boundAt);
}

/**
 * Counts the pods that were in the other zone at any time before this binding. A pod that has since been moved by a
 * scheduling conflict may still have been observed there, so it is treated like a deleted pod.
 */
function countInOtherZone({ log }: ConcurrentSchedulers, zone: string, before: number): number {
  const inOtherZone = log.slice(0, before).filter(({ object }) => {
    const node = nodeOf(object);
    return object.metadata.labels?.app === 'spread' && node !== undefined && zoneOf(node) !== zone;
  });
  return new Set(inOtherZone.map(({ key }) => key)).size;
}

function expectRulesHold(hosts: ConcurrentSchedulers): void {
  const far = settled(hosts, 'far').map(({ zone }) => zone);
  const spread = settled(hosts, 'spread');
  const uneven = spread.filter(({ zone, boundAt }, index) => {
    const inZone = spread.slice(0, index + 1).filter((other) => other.zone === zone).length;
    return inZone - countInOtherZone(hosts, zone, boundAt) > 1;
  });
  expect({ far, uneven }).toEqual({ far: [...new Set(far)], uneven: [] });
}

const property = fc.asyncProperty(placing, async (game) => expectRulesHold(await play(game as never)));

test('never overcommits a node, and respects anti-affinity and maxSkew', async () => {
  await fc.assert(property, { numRuns: RUNS, seed: 1 });
});

test('the property fails if pods skip the conflict check after binding', async () => {
  const { get } = PlacedPods.prototype;
  PlacedPods.prototype.get = () => undefined;
  try {
    expect((await fc.check(property, { numRuns: 1_000, seed: 1 })).failed).toBe(true);
  } finally {
    PlacedPods.prototype.get = get;
  }
});

test('the property fails if nodes grant offers without checking capacity', async () => {
  const reservations = Reservations.prototype as unknown as { refusalReasons: () => readonly string[] };
  const { refusalReasons } = reservations;
  reservations.refusalReasons = () => [];
  try {
    expect((await fc.check(property, { numRuns: 1_000, seed: 1 })).failed).toBe(true);
  } finally {
    reservations.refusalReasons = refusalReasons;
  }
});
