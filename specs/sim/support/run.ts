// Runs one seed to completion and returns its outcome: the trace digest, or the violated invariant with its time and
// the command that replays it.
import { desiredPodRoutes } from '../../../actors/node/agent/network/desired-routes.ts';
import type { Node } from '../../../schemas/node.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { type SimOptions, SwarmCluster } from './cluster.ts';
import type { BrokenInvariant } from './invariants.ts';
import { NAMESPACE } from './kinds.ts';
import type { CheckedNode } from './nodes.ts';
import { findAllocationProblem, findServiceRoutingProblem } from './service-checks.ts';
import { IMAGE, SETTINGS, SETTINGS_FILE, SHAPE_LABEL, type Shape } from './shapes.ts';

export interface Outcome {
  readonly seed: number | string;
  readonly hash: string;
  readonly virtualMs: number;
  readonly steps: number;
  readonly messages: number;
  readonly commits: number;
  /** The number of pods that clients created and then deleted. */
  readonly removedPods: number;
  readonly log: readonly string[];
  readonly broken: SimFailure | undefined;
}

/** A violated invariant. */
export class SimFailure extends Error {
  override readonly name = 'SimFailure';
  readonly broken: BrokenInvariant;

  constructor(broken: BrokenInvariant, cluster: { seed: number | string; steps: number; virtualMs: number }) {
    const { seed, steps, virtualMs } = cluster;
    super(
      [
        `seed ${seed}: ${broken.invariant}`,
        `  at step ${steps}, ${(virtualMs / 1_000).toFixed(3)} s of virtual time`,
        `  expected ${broken.expected}`,
        `  actual   ${broken.actual}`,
        `  replay   SEED=${seed} npx jest specs/sim/kernel`,
      ].join('\n'),
    );
    this.broken = broken;
  }
}

/** After healing, the cluster must settle within this much virtual time. */
const SETTLE_WITHIN_MS = 180_000;
const POLL_MS = 1_000;
/** Bounds the wait for `podsToDelete`, since clients that get no replies delete nothing. */
const REMOVED_WITHIN_MS = 1_800_000;
/** After this time, the nodes' heartbeats have expired and every idle actor has been deactivated. */
const IDLE_MS = 130_000;
/** After this time, all pending waits of a stopped process have finished. */
const DRAIN_MS = 60_000;

/** Runs one seed. A violated invariant is part of the outcome and does not reject the promise. */
export async function runSeed(options: SimOptions): Promise<Outcome> {
  let failure: SimFailure | undefined;
  const cluster = new SwarmCluster(options, (broken) => {
    if (failure) return;
    const { steps, elapsedMs } = cluster.timeline;
    failure = new SimFailure(broken, { seed: options.seed, steps, virtualMs: elapsedMs });
    cluster.history.log(`BROKEN ${broken.invariant}: expected ${broken.expected}, actual ${broken.actual}`);
    cluster.timeline.fail(failure);
  });
  try {
    await phases(cluster);
  } catch (error) {
    if (error !== failure) {
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      cluster.invariants.check(false, 'the simulation throws no error', 'no error', text);
    }
  }
  const { history, timeline, trace } = cluster;
  return {
    seed: options.seed,
    hash: trace.hash,
    virtualMs: timeline.elapsedMs,
    steps: timeline.steps,
    messages: trace.messages,
    commits: trace.commits,
    removedPods: removedPods(cluster),
    log: history.last(),
    broken: failure,
  };
}

async function phases(cluster: SwarmCluster): Promise<void> {
  const { timeline, swarm, history } = cluster;
  history.log(JSON.stringify(swarm));
  await cluster.start();
  await timeline.advance(swarm.faultPhaseMs);
  const { podsToDelete = 0 } = swarm;
  const until = timeline.elapsedMs + REMOVED_WITHIN_MS;
  while (removedPods(cluster) < podsToDelete && timeline.elapsedMs < until) await timeline.advance(POLL_MS);
  history.log('healing');
  for (const client of cluster.clients) client.stop();
  await cluster.healFaults();
  for (const agent of cluster.agents) agent.heal();
  await settle(cluster);
  // Agents would keep confirming their pods, which keeps the Pod actors in memory.
  for (const agent of cluster.agents) agent.crash();
  checkCounters(cluster);
  if (swarm.checksIdleMemory) await idle(cluster);
  await stop(cluster);
}

function removedPods({ clients }: SwarmCluster): number {
  return new Set(clients.flatMap(({ removed }) => [...removed])).size;
}

/** Liveness: after healing, the cluster must settle in time. */
async function settle(cluster: SwarmCluster): Promise<void> {
  const { timeline, invariants } = cluster;
  const until = timeline.elapsedMs + SETTLE_WITHIN_MS;
  let reason = await unsettledReason(cluster);
  while (reason !== undefined && timeline.elapsedMs < until) {
    await timeline.advance(POLL_MS);
    reason = await unsettledReason(cluster);
  }
  invariants.check(reason === undefined, 'everything settles', `within ${SETTLE_WITHIN_MS} ms`, reason);
  await timeline.advance(0);
}

/** The reason why the cluster has not settled, or undefined if it has. */
export async function unsettledReason(cluster: SwarmCluster): Promise<string | undefined> {
  const held = new Map<string, number>();
  for (const { machine: name, running } of cluster.hosts) {
    if (!running) return `${name} is not up`;
    held.set(name, running.kernel.shardCount);
  }
  const shards = [...held.values()].reduce((sum, count) => sum + count, 0);
  if (shards !== cluster.swarm.shards) return `shards held: ${JSON.stringify([...held])}`;
  const bound = new Map<string, string>();
  const finishedUids = new Set<string>();
  for (const [key, { record }] of cluster.invariants.newest) {
    if (!record) continue;
    const { value } = record.actor;
    if (record.actor.quarantine) return `${key} is quarantined: ${record.actor.quarantine.message}`;
    if (key.startsWith('alarms.') && value !== 'finished') return `${key} is ${value}`;
    if (key.startsWith('nodes.') && value !== 'ready') return `${key} is ${value}`;
    const stuck = cluster.invariants.storage.unsettledReason(key, record);
    if (stuck) return stuck;
    if (!key.startsWith('pods.')) continue;
    if (isWaiting(record.object, cluster)) continue;
    const reason = unsettledPod(record.object);
    if (reason) return `${key} is ${value}: ${reason}`;
    const { nodeName } = record.object.spec as { nodeName?: string };
    if (isFinished(record.object)) finishedUids.add(record.object.metadata.uid!);
    else if (nodeName) bound.set(`${nodeName}/${record.object.metadata.uid}`, key);
  }
  for (const node of cluster.agents) {
    for (const { uid, name } of await node.pods()) {
      if (finishedUids.has(uid)) continue;
      if (!bound.delete(`${node.name}/${uid}`))
        return `${node.name} has ${name} ${uid}, which is not bound to it`;
    }
  }
  for (const [where, key] of bound) return `${key} does not run on ${where}`;
  // Another Service may be waiting for a leaked allocation to be freed.
  const allocationIssue = findAllocationProblem(cluster.invariants.newest);
  if (allocationIssue) return allocationIssue;
  if (!cluster.swarm.realAgents) return undefined;
  return (
    (await podRouteProblem(cluster)) ??
    (await podSpecProblem(cluster)) ??
    (await serviceRoutingProblem(cluster))
  );
}

/**
 * Finds a node that does not route and resolve Services to the ready pods. Skips machines that do not hold a node name.
 */
function serviceRoutingProblem({ agents, invariants }: SwarmCluster): Promise<string | undefined> {
  const { newest } = invariants;
  const isNode = ({ name, address }: CheckedNode) => {
    const { status } = (newest.get(`nodes._.${name}`)?.record?.object ?? {}) as Node;
    return status?.addresses?.some((one) => one.address === address);
  };
  return findServiceRoutingProblem(newest, agents.filter(isNode));
}

/** Finds a machine whose routes differ from the pod CIDRs of the other nodes. */
async function podRouteProblem({ agents, invariants }: SwarmCluster): Promise<string | undefined> {
  const nodes = [...invariants.newest].flatMap(([key, { record }]) =>
    record && key.startsWith('nodes.') ? [record.object as Node] : [],
  );
  for (const agent of agents) {
    const { name: node, address } = agent;
    const routes = await agent.routes();
    const self = nodes.find(({ metadata }) => metadata.name === node);
    // A machine whose node name is held by another machine keeps its old routes.
    if (!routes || !self?.status?.addresses?.some((one) => one.address === address)) continue;
    const wanted = desiredPodRoutes(nodes, { node, address, segments: ['192.0.2.0/24'] });
    const [actual, expected] = [routes, wanted].map((all) =>
      all.map(({ podCIDR, via }) => `${podCIDR} ${via}`).join(),
    );
    if (wanted.length !== nodes.length - 1 || actual !== expected)
      return `${agent.machine} has routes "${actual}" instead of "${expected}"`;
  }
  return undefined;
}

/** Whether the pod is correctly Pending without a sandbox, because its ConfigMap or volume is unavailable. */
function isWaiting(pod: KubeObject, { invariants }: SwarmCluster): boolean {
  const { metadata, status } = pod;
  const hasSettings = invariants.newest.get(`configmaps.${NAMESPACE}.${SETTINGS}`)?.record !== undefined;
  const { phase } = status as { phase?: string };
  if (metadata.deletionTimestamp || phase !== 'Pending') return false;
  if (invariants.storage.isWaiting(pod)) return true;
  return !hasSettings && metadata.labels?.[SHAPE_LABEL] === 'configured';
}

/** Finds a pod on a real agent that is not ready or has an outdated ConfigMap volume. */
async function podSpecProblem({ agents, invariants }: SwarmCluster): Promise<string | undefined> {
  const settings = invariants.newest.get(`configmaps.${NAMESPACE}.${SETTINGS}`)?.record?.object;
  const version = (settings as { data?: { version: string } } | undefined)?.data?.version;
  for (const [key, { record }] of invariants.newest) {
    if (!record || !key.startsWith('pods.')) continue;
    const { metadata, spec, status } = record.object as Pod;
    const shape = metadata.labels?.[SHAPE_LABEL] as Shape;
    if (status?.phase !== 'Running' || spec!.containers[0]!.image === IMAGE.job) continue;
    const ready = status.conditions?.find(({ type }) => type === 'Ready')?.status;
    if (ready !== 'True') return `${key} (${shape}) is not ready`;
    if (shape !== 'configured') continue;
    const machines = agents.filter(({ name }) => name === spec!.nodeName);
    const reads = await Promise.all(machines.map((node) => node.read(metadata.uid!, SETTINGS_FILE)));
    const read = reads.find((text) => text !== undefined);
    if (read !== version) return `${key} reads version ${read} instead of ${version}`;
  }
  return undefined;
}

function isFinished({ status }: KubeObject): boolean {
  const { phase } = status as { phase?: string };
  return phase === 'Succeeded' || phase === 'Failed';
}

function unsettledPod({ metadata, status }: KubeObject): string | undefined {
  if (metadata.deletionTimestamp) return 'deleted but still there';
  const { phase, conditions = [] } = status as {
    phase?: string;
    conditions?: { type: string; status: string; reason?: string }[];
  };
  if (phase === 'Running' || phase === 'Succeeded' || phase === 'Failed') return undefined;
  const scheduled = conditions.find(({ type }) => type === 'PodScheduled');
  return scheduled?.reason === 'Unschedulable' ? undefined : `${phase} without a reason`;
}

function checkCounters({ invariants, clients }: SwarmCluster): void {
  for (const client of clients) {
    for (const [counter, ops] of client.added) {
      const record = invariants.newest.get(`counters.default.${counter}`)?.record;
      const counted = (record?.actor.context.counted ?? []) as string[];
      const missing = ops.filter((op) => !counted.includes(op));
      invariants.check(missing.length === 0, 'an acknowledged write is never lost', counter, missing.join());
    }
  }
}

async function idle({ timeline, invariants, hosts }: SwarmCluster): Promise<void> {
  await timeline.advance(IDLE_MS);
  let active = 0;
  for (const { record } of invariants.newest.values()) if (record && !record.actor.settled) active += 1;
  const inMemory = hosts.reduce((sum, { running }) => sum + (running?.kernel.activationCount ?? 0), 0);
  invariants.check(inMemory <= active, 'settled actors leave memory', `≤ ${active} activations`, inMemory);
}

/** Stops the hosts gracefully, and checks that they leak no timer or subscription. */
async function stop(cluster: SwarmCluster): Promise<void> {
  const { timeline, invariants, hosts, clientProcesses } = cluster;
  const processes = hosts.map(({ process }) => process!);
  for (const process of clientProcesses) process.crash();
  for (const host of hosts) void host.running?.stop().catch((error) => timeline.fail(error as Error));
  await timeline.advance(DRAIN_MS);
  for (const { name, subscriptions, clock } of processes) {
    invariants.check(
      subscriptions === 0,
      'a stopped host leaves no subscription',
      0,
      `${subscriptions} of ${name}`,
    );
    invariants.check(clock.armed === 0, 'a stopped host leaves no timer', 0, `${clock.armed} of ${name}`);
  }
  await timeline.advance(0);
}
