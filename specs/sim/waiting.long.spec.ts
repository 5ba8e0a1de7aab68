// Unschedulable pods on three hosts, with randomly delayed messages and watch entries. Freed capacity goes to a waiting
// pod long before its next retry, and to the highest priority first. If either guarantee is removed, some seed fails.
import { QueuedPods } from '../../actors/pod/scheduling/queue/queued-pods.ts';
import { SchedulingQueue } from '../../actors/pod/scheduling/queue/scheduling-queue.ts';
import { clientOf } from '../../client/index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { advanceUntilDone } from '../support/advance-until-done.ts';
import { CLUSTER, SwarmCluster } from './support/cluster.ts';
import { NO_FAULTS, type Swarm } from './support/swarm.ts';

const SEEDS = Number(process.env.SEEDS ?? 4);
const PRIORITIES = [-10, 0, 10, 20];
/** After this time, the retries of each pod are minutes apart. */
const LONG_MS = 200_000;
const SOON_MS = 8_000;
/** For runs that lose messages, which are resent after a few seconds. */
const LATE_MS = 30_000;
const WAITING = 12;
const ROUNDS = 6;

const SWARM: Partial<Swarm> = {
  ...NO_FAULTS,
  hosts: 3,
  nodes: 1,
  realAgents: false,
  clients: 0,
  counters: 0,
  alarms: 0,
  shards: 16,
  latencyMs: 20,
  skewMs: 500,
};

const classOf = (rank: number) => {
  const metadata = { name: `rank${rank}` };
  const parts = { value: rank, preemptionPolicy: 'Never' };
  return { apiVersion: 'scheduling.k8s.io/v1', kind: 'PriorityClass', metadata, ...parts };
};

function podOf(name: string, rank: number): KubeObject {
  const containers = [{ name: 'main', image: 'nginx', resources: { requests: { cpu: '1' } } }];
  const spec = { containers, priorityClassName: `rank${rank}`, terminationGracePeriodSeconds: 1 };
  return { apiVersion: 'v1', kind: 'Pod', metadata: { name, namespace: 'default' }, spec };
}

interface Outcome {
  /** Rounds in which a pod was deleted and no waiting pod was scheduled in time. */
  readonly idleRounds: number;
  /** Rounds in which a pod was scheduled while one with a higher priority was waiting. */
  readonly priorityInversions: number;
  readonly broken: string[];
}

/** Fills the only node, lets more pods wait for a long time, then deletes the bound pods one at a time. */
async function runWaitingPods(
  seed: number,
  swarm: Partial<Swarm> = {},
  withinMs = SOON_MS,
): Promise<Outcome> {
  const broken: string[] = [];
  const cluster = new SwarmCluster({ seed, swarm: { ...SWARM, ...swarm } }, ({ invariant, actual }) =>
    broken.push(`${invariant}: ${actual}`),
  );
  const { timeline, invariants } = cluster;
  await cluster.start();
  await timeline.advance(10_000);
  const random = seededRandom(`ranks ${seed}`);
  const { world } = cluster.newProcess('users');
  const users = clientOf({ ...world, random: seededRandom(`users ${seed}`), cluster: CLUSTER });
  const all = (work: Promise<unknown>[]) => advanceUntilDone(timeline, work);
  const pods = () =>
    [...invariants.newest].flatMap(([key, { record }]) => {
      if (!record || !key.startsWith('pods.')) return [];
      const { nodeName, priority = 0 } = record.object.spec as { nodeName?: string; priority?: number };
      return [{ name: record.object.metadata.name, nodeName, priority }];
    });
  const bound = () => pods().filter(({ nodeName }) => nodeName !== undefined);
  await all(PRIORITIES.map((rank) => users.create(classOf(rank) as unknown as KubeObject)));
  await all(Array.from({ length: 5 }, (_, n) => users.create(podOf(`first${n}`, 20))));
  await timeline.advance(5_000);
  const names = Array.from({ length: WAITING }, (_, n) => `p${n}`);
  await all(names.map((name) => users.create(podOf(name, PRIORITIES[random.below(PRIORITIES.length)]!))));
  await timeline.advance(LONG_MS);
  let [idleRounds, priorityInversions] = [0, 0];
  for (let round = 0; round < ROUNDS; round += 1) {
    const before = bound().map(({ name }) => name);
    if (before.length === 0) break;
    const highest = Math.max(...pods().flatMap((pod) => (pod.nodeName === undefined ? [pod.priority] : [])));
    // A retry after a lost reply finds the pod already deleted.
    const deletion = users.delete('pods', before[0]!).catch((error: unknown) => {
      if (!hasCode(error, 'NOT_FOUND')) throw error;
    });
    await all([deletion]);
    await timeline.advance(withinMs);
    const [next] = bound().filter(({ name }) => !before.includes(name));
    if (!next) idleRounds += 1;
    else if (next.priority < highest) priorityInversions += 1;
  }
  for (const host of cluster.hosts) host.crash();
  for (const agent of cluster.agents) agent.crash();
  return { idleRounds, priorityInversions, broken };
}

test('freed capacity goes to the waiting pod with the highest priority', async () => {
  for (let seed = 0; seed < SEEDS; seed += 1) {
    expect({ seed, ...(await runWaitingPods(seed)) }).toEqual({
      seed,
      idleRounds: 0,
      priorityInversions: 0,
      broken: [],
    });
  }
});

test('freed capacity is used even when messages and watches are delayed', async () => {
  const rates = { ...NO_FAULTS.rates, delayed: 0.2, doubled: 0.1, lost: 0.05, lateWatch: 0.3 };
  for (let seed = 0; seed < SEEDS; seed += 1) {
    const { idleRounds, broken } = await runWaitingPods(seed, { rates }, LATE_MS);
    expect({ seed, idleRounds, broken }).toEqual({ seed, idleRounds: 0, broken: [] });
  }
});

async function foundWithin(seeds: number, isFound: (outcome: Outcome) => boolean): Promise<boolean> {
  for (let seed = 0; seed < seeds; seed += 1) if (isFound(await runWaitingPods(seed))) return true;
  return false;
}

test('planted bug: detects a change that requeues no waiting pod', async () => {
  const queue = SchedulingQueue.prototype as unknown as { schedulePass: () => void };
  const { schedulePass } = queue;
  queue.schedulePass = () => {};
  try {
    expect(await foundWithin(SEEDS, ({ idleRounds }) => idleRounds > 0)).toBe(true);
  } finally {
    queue.schedulePass = schedulePass;
  }
});

test('planted bug: detects requeueing in name order instead of priority order', async () => {
  const pods = QueuedPods.prototype;
  const { queue } = pods;
  pods.queue = function byName(this: QueuedPods) {
    return queue.call(this).sort((left, right) => (left.key < right.key ? -1 : 1));
  };
  try {
    expect(await foundWithin(SEEDS, ({ priorityInversions }) => priorityInversions > 0)).toBe(true);
  } finally {
    pods.queue = queue;
  }
});
