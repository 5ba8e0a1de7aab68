// One seed of a DaemonSet or StatefulSet that users change while hosts die, stand still and come back, and messages and
// writes are lost, late or double. What must hold at every commit, and when all has settled, says each kind for itself.
import { decodeRecord } from '../../actors/kernel/store/record.ts';
import { type Client, clientOf } from '../../messaging/client/index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Random } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { CLUSTER, SwarmCluster } from '../sim/support/cluster.ts';
import type { Swarm } from '../sim/support/swarm.ts';
import { conditionOf } from './beating-world.ts';
import { finished } from './finished.ts';
import { SWARM } from './rollout-storm.ts';

const ROUNDS = 6;
const SETTLE_SECONDS = 240;

export abstract class SetStorm {
  protected readonly cluster: SwarmCluster;
  protected readonly random: Random;
  /** By key; those on their way out are there until nothing of them is left. */
  protected readonly pods = new Map<string, KubeObject>();
  protected users!: Client;
  /** The first that did not hold. */
  private broken: string | undefined;

  constructor(seed: number, swarm: Partial<Swarm> = {}) {
    this.random = seededRandom(`sets ${seed}`);
    this.cluster = new SwarmCluster({ seed, swarm: { ...SWARM, ...swarm } }, ({ invariant, actual }) =>
      this.fail(`${invariant}: ${actual}`),
    );
  }

  /** Makes the set. */
  protected abstract begin(): Promise<void>;
  /** A user wants it otherwise. */
  protected abstract change(): Promise<void>;
  /** Called after every commit of a pod. */
  protected abstract check(revision: number): void;
  /** Why it has not settled. */
  protected abstract unsettled(): string | undefined;
  /** Looks at the machines, once a second. */
  protected async inspect(): Promise<void> {}

  protected fail(what: string): void {
    this.broken ??= what;
  }

  protected does(work: Promise<unknown>): Promise<void> {
    return finished(this.cluster.timeline, [work]);
  }

  /** Resolves to what did not hold first; undefined: everything did. */
  async run(): Promise<string | undefined> {
    const { cluster, random } = this;
    await cluster.start();
    cluster.network.buckets.get(bucketsOf(CLUSTER).objects)!.observe('pods.>', {
      onEntry: ({ key, value, operation, revision }) => {
        if (operation === 'delete') this.pods.delete(key);
        else this.pods.set(key, decodeRecord(value, key).object);
        this.check(revision);
      },
      onGone: () => {},
    });
    const { world } = cluster.newProcess('users');
    this.users = clientOf({ ...world, random: random.fork('users'), cluster: CLUSTER });
    await this.pass(10);
    await this.begin();
    await this.settle();
    for (let round = 0; round < ROUNDS && !this.broken; round += 1) {
      await this.change();
      await this.pass(1 + random.below(25));
    }
    await cluster.nemesis.heal();
    const why = await this.settle();
    for (const one of [...cluster.hosts, ...cluster.agents]) one.crash();
    return this.broken ?? why;
  }

  private async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds && !this.broken; second += 1) {
      await this.cluster.timeline.advance(1_000);
      await this.inspect();
    }
  }

  /** Resolves to why it does not. */
  private async settle(): Promise<string | undefined> {
    for (let second = 0; this.restless() && second < SETTLE_SECONDS && !this.broken; second += 1)
      await this.pass(1);
    return this.restless();
  }

  private restless(): string | undefined {
    const busy = [...this.cluster.invariants.newest].find(
      ([, { record }]) => record && !record.actor.settled,
    );
    return this.unsettled() ?? (busy && `${busy[0]} still wants something`);
  }

  /** The set as it is stored. */
  protected stored(plural: string): KubeObject {
    const { newest } = this.cluster.invariants;
    return newest.get(`${plural}.default.web`)?.record?.object ?? ({ metadata: {} } as KubeObject);
  }
}

/** It is ready, and not on its way out. */
export function serves(pod: KubeObject): boolean {
  return pod.metadata.deletionTimestamp === undefined && conditionOf(pod, 'Ready')?.status === 'True';
}
