// Three hosts schedule pods concurrently, each from its own view, while messages and watch entries are randomly
// delayed. In the end no required rule is violated and no node is overcommitted. If either safeguard is removed, some
// seed fails.

import { PlacedPods } from '../../actors/pod/scheduling/placed-pods.ts';
import { clientOf } from '../../client/index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { advanceUntilDone } from '../support/advance-until-done.ts';
import { AgentModel } from './support/agent-model.ts';
import { CLUSTER, SwarmCluster } from './support/cluster.ts';
import { NO_FAULTS, type Swarm } from './support/swarm.ts';

const SEEDS = Number(process.env.SEEDS ?? 6);
/** About one seed in three shows the planted bug, and any change of timing changes which seeds do. */
const SEARCHED_SEEDS = 30;
const ZONE = 'topology.kubernetes.io/zone';
const NODES = 6;
/** Two nodes per zone. */
const zoneOf = (node: string) => 'abc'[Number(node.slice(1)) % 3]!;

const SWARM: Partial<Swarm> = {
  ...NO_FAULTS,
  hosts: 3,
  nodes: NODES,
  realAgents: false,
  clients: 0,
  counters: 0,
  alarms: 0,
  shards: 16,
  latencyMs: 20,
  skewMs: 500,
  rates: { ...NO_FAULTS.rates, delayed: 0.2, doubled: 0.1, lateWatch: 0.4 },
};

const labels = { app: 'web' };
const labelSelector = { matchLabels: labels };
const term = { topologyKey: ZONE, labelSelector };

const RULES: Readonly<Record<string, object>> = {
  far: { affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } } },
  near: { affinity: { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } } },
  spread: {
    topologySpreadConstraints: [
      { maxSkew: 1, topologyKey: ZONE, whenUnsatisfiable: 'DoNotSchedule', labelSelector },
    ],
  },
  none: {},
};

function podOf(name: string, rule: string, cpu: string): KubeObject {
  const containers = [{ name: 'main', image: 'nginx', resources: { requests: { cpu } } }];
  const metadata = { name, namespace: 'default', labels };
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers, ...RULES[rule] } };
}

interface Outcome {
  /** The zone of each running pod. */
  readonly zones: string[];
  readonly broken: string[];
}

/** Creates all pods at once and lets the cluster settle. */
async function scheduleConcurrently(seed: number, pods: readonly KubeObject[]): Promise<Outcome> {
  const broken: string[] = [];
  const cluster = new SwarmCluster({ seed, swarm: SWARM }, ({ invariant, actual }) =>
    broken.push(`${invariant}: ${actual}`),
  );
  const { timeline, invariants } = cluster;
  await cluster.start();
  const { world } = cluster.newProcess('users');
  const users = clientOf({ ...world, random: seededRandom(`users ${seed}`), cluster: CLUSTER });
  const all = (work: Promise<unknown>[]) => advanceUntilDone(timeline, work);
  const nodes = Array.from({ length: NODES }, (_, n) => `n${n}`);
  const isRegistered = (name: string) => invariants.newest.has(`nodes._.${name}`);
  while (!nodes.every(isRegistered) && timeline.elapsedMs < 60_000) await timeline.advance(10_000);
  await all(
    nodes.map((name) => {
      const hostname = { 'kubernetes.io/hostname': name };
      return users.patch('nodes', name, { metadata: { labels: { ...hostname, [ZONE]: zoneOf(name) } } });
    }),
  );
  await timeline.advance(5_000);
  await all(pods.map((pod) => users.create(pod)));
  await timeline.advance(30_000);
  const zones = [...invariants.newest.values()].flatMap(({ entry, record }) => {
    const { nodeName } = (record?.object.spec ?? {}) as { nodeName?: string };
    return entry.key.startsWith('pods.') && record?.actor.value === 'running' ? [zoneOf(nodeName!)] : [];
  });
  for (const host of cluster.hosts) host.crash();
  for (const agent of cluster.agents) agent.crash();
  return { zones, broken };
}

const podsWithRule = (count: number, rule: string, cpu = '10m') =>
  Array.from({ length: count }, (_, n) => podOf(`p${n}`, rule, cpu));

const countsOf = (zones: readonly string[]) =>
  ['a', 'b', 'c'].map((zone) => zones.filter((one) => one === zone).length).sort();

/** For each rule, whether the final placement satisfies it. */
const RULE_CHECKS: Readonly<Record<string, (zones: readonly string[]) => boolean>> = {
  far: (zones) => zones.length === 3 && new Set(zones).size === 3,
  near: (zones) => zones.length === 6 && new Set(zones).size === 1,
  spread: (zones) => zones.length === 9 && countsOf(zones).join() === '3,3,3',
};

const COUNT: Readonly<Record<string, number>> = { far: 6, near: 6, spread: 9 };

test.each(Object.keys(RULE_CHECKS))(
  'concurrent scheduling satisfies the %s rule in every seed',
  async (rule) => {
    for (let seed = 0; seed < SEEDS; seed += 1) {
      const { zones, broken } = await scheduleConcurrently(seed, podsWithRule(COUNT[rule]!, rule));
      const isSatisfied = RULE_CHECKS[rule]!(zones);
      expect({ seed, zones: isSatisfied || zones, broken, isFaithful: isSatisfied }).toEqual({
        seed,
        zones: true,
        broken: [],
        isFaithful: true,
      });
    }
  },
);

test.each(Object.keys(RULE_CHECKS))(
  'planted bug: some seed violates the %s rule if bound pods are not checked again',
  async (rule) => {
    const holds = async (seed: number) =>
      RULE_CHECKS[rule]!((await scheduleConcurrently(seed, podsWithRule(COUNT[rule]!, rule))).zones);
    const { get } = PlacedPods.prototype;
    let seed = 0;
    PlacedPods.prototype.get = () => undefined;
    try {
      while (seed < SEARCHED_SEEDS && (await holds(seed))) seed += 1;
    } finally {
      PlacedPods.prototype.get = get;
    }
    expect(seed).toBeLessThan(SEARCHED_SEEDS);
    expect(await holds(seed)).toBe(true);
  },
);

test('no node is overcommitted when there are more pods than fit', async () => {
  for (let seed = 0; seed < SEEDS; seed += 1) {
    const { broken } = await scheduleConcurrently(seed, podsWithRule(40, 'none', '400m'));
    expect({ seed, broken }).toEqual({ seed, broken: [] });
  }
});

test('planted bug: a node that reserves without checking its capacity is found to be overcommitted', async () => {
  const model = AgentModel.prototype as unknown as { free: () => number };
  const { free } = model;
  model.free = () => Number.POSITIVE_INFINITY;
  try {
    const found: string[] = [];
    for (let seed = 0; seed < SEEDS && found.length === 0; seed += 1) {
      found.push(...(await scheduleConcurrently(seed, podsWithRule(40, 'none', '400m'))).broken);
    }
    expect(found[0]).toMatch(/^no node is oversold/);
  } finally {
    model.free = free;
  }
});
