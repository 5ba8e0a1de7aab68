// One seeded simulation of a Deployment whose template, replicas and rollout bounds change. Hosts crash, pause and
// restart, and messages and writes are lost, delayed or duplicated. It checks the pod counts at every commit, and that
// the cluster converges.

import { type Client, clientOf } from '../../client/index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Random } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import type { Deployment } from '../../schemas/workload/deployment.ts';
import { CLUSTER, SwarmCluster } from '../sim/support/cluster.ts';
import { NO_FAULTS, type Swarm } from '../sim/support/swarm.ts';
import { advanceUntilDone } from './advance-until-done.ts';
import { RolloutChecks } from './rollout-checks.ts';
import { deployment, template } from './workloads.ts';

export const SWARM: Partial<Swarm> = {
  ...NO_FAULTS,
  hosts: 3,
  nodes: 4,
  realAgents: false,
  reportsReady: true,
  clients: 0,
  counters: 0,
  alarms: 0,
  shards: 16,
  latencyMs: 10,
  skewMs: 500,
  rates: {
    ...NO_FAULTS.rates,
    lost: 0.03,
    doubled: 0.03,
    delayed: 0.05,
    lostReply: 0.05,
    lateWrite: 0.05,
    lateWatch: 0.1,
  },
  processFaults: { ...NO_FAULTS.processFaults, crashHost: true, pauseHost: true, restartHost: true },
  faultEveryMs: 5_000,
};
const ROUNDS = 5;
const SETTLE_SECONDS = 240;

export class RolloutSimulation {
  readonly checks = new RolloutChecks();
  readonly violations: string[] = [];
  private readonly cluster: SwarmCluster;
  private readonly random: Random;
  private users!: Client;
  private replicas = 4;
  private images = 0;

  constructor(seed: number) {
    this.random = seededRandom(`rollouts ${seed}`);
    this.cluster = new SwarmCluster({ seed, swarm: SWARM }, ({ invariant, actual }) =>
      this.violations.push(`${invariant}: ${actual}`),
    );
  }

  /** Resolves to the first invariant violation, or undefined if there was none. */
  async run(): Promise<string | undefined> {
    const { cluster, checks } = this;
    const { timeline } = cluster;
    await cluster.start();
    cluster.network.buckets.get(bucketsOf(CLUSTER).objects)!.observe('pods.>', {
      onEntry: (entry) => checks.onCommit(entry),
      onBucketClosed: () => {},
    });
    const { world } = cluster.newProcess('users');
    this.users = clientOf({ ...world, random: this.random.fork('users'), cluster: CLUSTER });
    await timeline.advance(10_000);
    const web: any = deployment(this.replicas, this.bounds(1, 1));
    await advanceUntilDone(timeline, [this.users.create(web)]);
    await this.settle();
    for (let round = 0; round < ROUNDS && !this.firstViolation(); round += 1) {
      await this.change();
      await timeline.advance(1_000 + this.random.below(25_000));
    }
    await cluster.healFaults();
    const why = this.firstViolation() ?? (await this.settle());
    for (const one of [...cluster.hosts, ...cluster.agents]) one.crash();
    return this.firstViolation() ?? why;
  }

  private firstViolation(): string | undefined {
    return this.checks.violation ?? this.violations[0];
  }

  private bounds(maxSurge: number, maxUnavailable: number): object {
    return { strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge, maxUnavailable } } };
  }

  /** Updates the template, rolls it back, or scales. The wider bounds apply until the rollout converges. */
  private async change(): Promise<void> {
    const { random, checks } = this;
    const isScaled = random.next() < 0.3;
    const former = this.replicas;
    if (isScaled) this.replicas = 2 + random.below(6);
    else this.images = random.next() < 0.3 ? Math.max(0, this.images - 1) : this.images + 1;
    const minReady = Math.min(checks.minReady || former - 1, this.replicas - 1);
    checks.expect({ maxActive: Math.max(checks.maxActive, former + 1, this.replicas + 1), minReady });
    const spec = { replicas: this.replicas, template: template(`nginx:${this.images}`) };
    await advanceUntilDone(this.cluster.timeline, [this.users.patch('deploy', 'web', { spec })]);
  }

  /** Waits for convergence and resolves to the reason if it fails. Then resets the bounds to the replica count. */
  private async settle(): Promise<string | undefined> {
    const { timeline } = this.cluster;
    let why = this.unsettled();
    for (
      let second = 0;
      why !== undefined && second < SETTLE_SECONDS && !this.firstViolation();
      second += 1
    ) {
      await timeline.advance(1_000);
      why = this.unsettled();
    }
    this.checks.expect({ maxActive: this.replicas + 1, minReady: this.replicas - 1 });
    return why && `everything settles: ${why}`;
  }

  private unsettled(): string | undefined {
    const { newest } = this.cluster.invariants;
    const record = newest.get('deployments.default.web')?.record;
    const { metadata, status = {} } = (record?.object ?? { metadata: {} }) as Deployment;
    const { observedGeneration = 0, updatedReplicas, replicas, availableReplicas } = status;
    const isObserved = observedGeneration === metadata.generation;
    const counts = [updatedReplicas, replicas, availableReplicas];
    if (!isObserved || counts.some((count) => count !== this.replicas))
      return `web has ${JSON.stringify(status)}`;
    const pods = [...newest].filter(([key, { record: pod }]) => pod && key.startsWith('pods.'));
    if (pods.length !== this.replicas) return `${pods.length} pods instead of ${this.replicas}`;
    const busy = [...newest].find(([, { record: one }]) => one && !one.actor.settled);
    return busy && `${busy[0]} still wants something`;
  }
}
