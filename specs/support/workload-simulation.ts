// One seeded simulation of a DaemonSet or StatefulSet that a client updates. Hosts crash, pause and restart, and
// messages and writes are lost, delayed or duplicated. Subclasses define the invariants and the converged state.
import { decodeRecord } from '../../actors/runtime/index.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Random } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { CLUSTER, SwarmCluster } from '../sim/support/cluster.ts';
import type { Swarm } from '../sim/support/swarm.ts';
import { advanceUntilDone } from './advance-until-done.ts';
import { conditionOf } from './heartbeat-world.ts';
import { SWARM } from './rollout-simulation.ts';

const ROUNDS = 6;
const SETTLE_SECONDS = 240;

export abstract class WorkloadSimulation {
  protected readonly cluster: SwarmCluster;
  protected readonly random: Random;
  /** The pods by key. Terminating pods stay until their record is deleted. */
  protected readonly pods = new Map<string, KubeObject>();
  protected users!: Client;
  /** The first invariant violation. */
  private violation: string | undefined;

  constructor(seed: number, swarm: Partial<Swarm> = {}) {
    this.random = seededRandom(`sets ${seed}`);
    this.cluster = new SwarmCluster({ seed, swarm: { ...SWARM, ...swarm } }, ({ invariant, actual }) =>
      this.fail(`${invariant}: ${actual}`),
    );
  }

  /** Creates the workload. */
  protected abstract createWorkload(): Promise<void>;
  /** Applies a random change to the workload. */
  protected abstract change(): Promise<void>;
  /** Called after every commit of a pod. */
  protected abstract check(revision: number): void;
  /** Returns why the workload has not converged, or undefined if it has. */
  protected abstract unsettled(): string | undefined;
  /** Checks the machines. Called once per second. */
  protected async inspect(): Promise<void> {}

  protected fail(what: string): void {
    this.violation ??= what;
  }

  protected complete(work: Promise<unknown>): Promise<void> {
    return advanceUntilDone(this.cluster.timeline, [work]);
  }

  /** Resolves to the first invariant violation, or undefined if there was none. */
  async run(): Promise<string | undefined> {
    const { cluster, random } = this;
    await cluster.start();
    cluster.network.buckets.get(bucketsOf(CLUSTER).objects)!.observe('pods.>', {
      onEntry: ({ key, value, operation, revision }) => {
        if (operation === 'delete') this.pods.delete(key);
        else this.pods.set(key, decodeRecord(value, key).object);
        this.check(revision);
      },
      onBucketClosed: () => {},
    });
    const { world } = cluster.newProcess('users');
    this.users = clientOf({ ...world, random: random.fork('users'), cluster: CLUSTER });
    await this.advanceSeconds(10);
    await this.createWorkload();
    await this.settle();
    for (let round = 0; round < ROUNDS && !this.violation; round += 1) {
      await this.change();
      await this.advanceSeconds(1 + random.below(25));
    }
    await cluster.healFaults();
    const why = await this.settle();
    for (const one of [...cluster.hosts, ...cluster.agents]) one.crash();
    return this.violation ?? why;
  }

  private async advanceSeconds(seconds: number): Promise<void> {
    for (let second = 0; second < seconds && !this.violation; second += 1) {
      await this.cluster.timeline.advance(1_000);
      await this.inspect();
    }
  }

  /** Waits for convergence and resolves to the reason if it fails. */
  private async settle(): Promise<string | undefined> {
    for (let second = 0; this.unsettledReason() && second < SETTLE_SECONDS && !this.violation; second += 1)
      await this.advanceSeconds(1);
    return this.unsettledReason();
  }

  private unsettledReason(): string | undefined {
    const busy = [...this.cluster.invariants.newest].find(
      ([, { record }]) => record && !record.actor.settled,
    );
    return this.unsettled() ?? (busy && `${busy[0]} still wants something`);
  }

  /** Returns the stored workload object. */
  protected stored(plural: string): KubeObject {
    const { newest } = this.cluster.invariants;
    return newest.get(`${plural}.default.web`)?.record?.object ?? ({ metadata: {} } as KubeObject);
  }
}

/** Whether the pod is ready and not terminating. */
export function isServingPod(pod: KubeObject): boolean {
  return pod.metadata.deletionTimestamp === undefined && conditionOf(pod, 'Ready')?.status === 'True';
}
