// A simulated cluster for testing Troupe's kernel, with the size, clients and faults of a swarm, and Troupe's own
// invariants.
import type { ActorRecord } from '../../../actors/runtime/index.ts';
import { Scheduler } from '../../../lab/engine/scheduler.ts';
import type { StepWorld } from '../../../lab/engine/world.ts';
import { SimCluster } from '../../../lab/sim/cluster.ts';
import { injectClusterFault } from '../../../lab/sim/faults.ts';
import { SimHost } from '../../../lab/sim/host.ts';
import type { ProcessOptions, SimProcess } from '../../../lab/sim/process.ts';
import { CLUSTER } from '../../../lab/sim/trace.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { CLOCK_SKEW_MS, drawFaultSteps, type Machines } from './fault-steps.ts';
import { History } from './history.ts';
import { type BrokenInvariant, Invariants } from './invariants.ts';
import { labKinds } from './kinds.ts';
import { latencyRule } from './latency.ts';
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
  private readonly faultPhase = sharedAbortController();
  private faultsHealed: Promise<void> | undefined;
  private readonly options: SimOptions;

  constructor(options: SimOptions, onBroken: (broken: BrokenInvariant) => void) {
    const { seed } = options;
    const swarm = { ...drawSwarm(seededRandom(seed).fork('swarm')), ...options.swarm };
    super({
      seed,
      shards: swarm.shards,
      randomTimerOrder: swarm.randomTimerOrder,
      skipIdleTime: swarm.skipIdleTime,
    });
    const { random } = this;
    this.options = options;
    this.swarm = swarm;
    if (swarm.batches ?? (!options.swarm && seededRandom(seed).fork('batches').below(2) === 0))
      this.network.minBatchWrites = 2;
    this.history = new History(this.timeline);
    if (swarm.latencyMs > 0) this.addLatency(latencyRule(swarm.latencyMs, random.fork('latency')));
    this.invariants = new Invariants({
      bucket: bucketsOf(CLUSTER).objects,
      history: this.history,
      isGracefulOnly: hasOnlyGracefulRestarts(swarm),
      isFaultFree: hasOnlyGracefulRestarts(swarm) && !swarm.processFaults.restartHost,
      clocksDifferMs:
        swarm.skewMs +
        (swarm.processFaults.jumpClock ? JUMPS_MS : 0) +
        (swarm.processFaults.skewClock ? CLOCK_SKEW_MS : 0),
      onBroken,
    });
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
    this.faultsHealed = this.runFaults();
    // Lets the first steps run, so that their faults also hit the start of the processes.
    await this.timeline.advance(0);
    for (const host of this.hosts) host.start();
    for (const agent of this.agents) agent.start();
    for (const client of this.clients) void client.run();
  }

  /** Ends the fault phase, and resolves when every fault is healed. */
  async healFaults(): Promise<void> {
    this.faultPhase.abort();
    await this.faultsHealed;
  }

  protected override onCommit(entry: Entry, record: ActorRecord | undefined): void {
    super.onCommit(entry, record);
    this.invariants.committed(entry, record);
  }

  private runFaults(): Promise<void> {
    const { timeline } = this;
    const world = stepWorldOf(this);
    // Changing this label would change the faults of every seed.
    const random = this.random.fork('nemesis');
    const scheduler = new Scheduler({
      world,
      random,
      durationMs: Number.POSITIVE_INFINITY,
      elapsedMs: () => timeline.elapsedMs,
      signal: this.faultPhase.signal,
      onError: (error) => timeline.fail(error as Error),
    });
    return scheduler.runSequence(drawFaultSteps(this.swarm, world, random));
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
        reservationMs: swarm.reservationMs,
        reportsReady: swarm.reportsReady,
        cpuMillis: 1_500 + 500 * sizes.below(6),
        random: this.random.fork(`node ${n}`),
        observer: invariants,
      };
      const node = swarm.realAgents ? new RealNode(options) : new ModelNode(options);
      this.agents.push(node);
      if (n > 0 || !swarm.duplicateNodeName || !swarm.realAgents) continue;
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

function stepWorldOf(cluster: SwarmCluster): StepWorld & Machines {
  const { clock, objects, hosts, agents, history, swarm } = cluster;
  return {
    clock,
    objects,
    hosts: hosts.map(({ machine }) => machine),
    nodes: agents.map(({ machine }) => machine),
    get client() {
      return cluster.client;
    },
    hostOf: (key) => cluster.hostOf(key),
    inject: (fault, injection) => {
      const member = [...hosts, ...agents].find(({ machine }) => machine === injection.target?.name);
      history.log(`fault ${JSON.stringify(fault)}`);
      // An active fault prevents skipping idle time, even if it never hits.
      if (fault.type === 'store-degradation' && !Object.values(swarm.rates).some(Boolean)) return () => {};
      return injectClusterFault(cluster, fault, injection, member);
    },
  };
}
