// A simulated cluster for testing Troupe's kernel, with the size, clients and faults of a swarm, and Troupe's own
// invariants.
import type { ActorRecord } from '../../../actors/kernel/store/record.ts';
import { SimCluster } from '../../../lab/sim/cluster.ts';
import { SimHost } from '../../../lab/sim/host.ts';
import type { ProcessOptions, SimProcess } from '../../../lab/sim/process.ts';
import { CLUSTER } from '../../../lab/sim/trace.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { latencyRule } from './faults.ts';
import { History } from './history.ts';
import { type BrokenInvariant, Invariants } from './invariants.ts';
import { labKinds } from './kinds.ts';
import { Nemesis, WRONG_CLOCK_MS } from './nemesis.ts';
import { type CheckedNode, ModelNode, RealNode } from './nodes.ts';
import { drawSwarm, hasOnlyGracefulRestarts, type Swarm } from './swarm.ts';
import { SimClient } from './workload.ts';

export { CLUSTER };

/** The allowance for jumps of a host's clock, in addition to its skew. */
const JUMPS_MS = 5_000;

export interface SimOptions {
  readonly seed: number | string;
  /** Wraps every host's buckets, to plant a bug. */
  readonly wrapBucket?: (bucket: Bucket) => Bucket;
  readonly swarm?: Partial<Swarm>;
}

export class SwarmCluster extends SimCluster {
  readonly swarm: Swarm;
  readonly history: History;
  readonly invariants: Invariants;
  readonly hosts: SimHost[] = [];
  readonly agents: CheckedNode[] = [];
  readonly clients: SimClient[] = [];
  readonly clientProcesses: SimProcess[] = [];
  readonly nemesis: Nemesis;
  private readonly options: SimOptions;

  constructor(options: SimOptions, onBroken: (broken: BrokenInvariant) => void) {
    const { seed } = options;
    const swarm = { ...drawSwarm(seededRandom(seed).fork('swarm')), ...options.swarm };
    super({ seed, shards: swarm.shards, randomTimerOrder: swarm.randomTimerOrder });
    const { random } = this;
    this.options = options;
    this.swarm = swarm;
    this.history = new History(this.timeline);
    if (swarm.latencyMs > 0) this.addRule(latencyRule(swarm.latencyMs, random.fork('latency')));
    this.invariants = new Invariants({
      bucket: bucketsOf(CLUSTER).objects,
      history: this.history,
      isGracefulOnly: hasOnlyGracefulRestarts(swarm),
      isFaultFree: hasOnlyGracefulRestarts(swarm) && !swarm.blows.rollHost,
      clocksDifferMs:
        swarm.skewMs + (swarm.blows.jumpClock ? JUMPS_MS : 0) + (swarm.blows.wrongClock ? WRONG_CLOCK_MS : 0),
      onBroken,
    });
    this.nemesis = new Nemesis(this, random.fork('nemesis'));
    this.populate();
  }

  override newProcess(name: string, more: Partial<ProcessOptions> = {}): SimProcess {
    const { history, invariants, swarm } = this;
    const wrapBucket = name.startsWith('h') ? this.options.wrapBucket : undefined;
    const onAcknowledged = invariants.acknowledged.bind(invariants);
    const process = super.newProcess(name, {
      log: (line) => history.log(line),
      onAcknowledged,
      wrapBucket,
      ...more,
    });
    process.clock.skewMs = (this.random.fork(`skew ${name}`).next() - 0.5) * swarm.skewMs;
    return process;
  }

  async start(): Promise<void> {
    await this.openStore();
    this.nemesis.start();
    for (const host of this.hosts) host.start();
    for (const agent of this.agents) agent.start();
    for (const client of this.clients) void client.run();
  }

  protected override onCommit(entry: Entry, record: ActorRecord | undefined): void {
    super.onCommit(entry, record);
    this.invariants.committed(entry, record);
  }

  private populate(): void {
    const { swarm, invariants } = this;
    const definitions = labKinds((scope, check) =>
      invariants.effectPerformed(keyOf(scope.self), scope.fence, check),
    );
    for (let n = 0; n < swarm.hosts; n += 1) this.hosts.push(new SimHost(this, `h${n}`, definitions));
    const sizes = this.random.fork('machines');
    for (let n = 0; n < swarm.nodes; n += 1) {
      const options = {
        name: `n${n}`,
        address: `192.0.2.${n + 1}`,
        cluster: this,
        promiseMs: swarm.promiseMs,
        saysReady: swarm.saysReady,
        cpuMillis: 1_500 + 500 * sizes.below(6),
        random: this.random.fork(`node ${n}`),
        witness: invariants,
      };
      const node = swarm.realAgents ? new RealNode(options) : new ModelNode(options);
      this.agents.push(node);
      if (n > 0 || !swarm.twins || !swarm.realAgents) continue;
      const random = this.random.fork('twin');
      this.agents.push(new RealNode({ ...options, machine: 'n0-twin', address: '192.0.2.101', random }));
    }
    invariants.nodes.push(...this.agents);
    for (let index = 0; index < swarm.clients; index += 1) {
      const process = this.newProcess(`client-${index}`);
      const random = this.random.fork(`client ${index}`);
      this.clientProcesses.push(process);
      this.clients.push(new SimClient({ process, cluster: CLUSTER, index, swarm, random, invariants }));
    }
  }
}
