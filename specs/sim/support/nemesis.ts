// Injects the faults of a swarm through the engine's fault driver. Message and store faults apply at their rates from
// the start, and process and server faults follow each other at random intervals. Each fault runs as a scenario step if
// scenarios have one for it.
import { FaultDriver } from '../../../lab/engine/fault-driver.ts';
import { durationOf } from '../../../lab/engine/plan.ts';
import type { WorldFault } from '../../../lab/engine/world.ts';
import { injectClusterFault } from '../../../lab/sim/faults.ts';
import { SimHost } from '../../../lab/sim/host.ts';
import type { Member } from '../../../lab/sim/member.ts';
import type { NetworkFaults } from '../../../messaging/memory/index.ts';
import type { Random } from '../../../messaging/ports.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import type { SwarmCluster } from './cluster.ts';
import { fullLeaderRule, SITES, splitRule, storeRule } from './faults.ts';
import type { ProcessFaults } from './swarm.ts';

/** The offset of the `wrongClock` fault. */
export const WRONG_CLOCK_MS = 600_000;
const ONE_ISOLATED = [0, 0, 1] as const;
/** The side of the partition for each site. */
const SPLITS = [ONE_ISOLATED, [0, 1, 0], [1, 0, 0], [0, 1, 2]] as const;
/** The maximum time that a process stays paused, partitioned or down. It is much longer than a lease. */
const MAX_FAULT_MS = 15_000;
/** Longer than one attempt of the router, so that retries race with their originals. */
const MAX_DELAY_MS = 8_000;

const RATE_FAULTS = [
  ['doubled', 'message-duplication'],
  ['delayed', 'message-reordering'],
  ['lost', 'message-loss'],
  ['lostReply', 'write-ack-loss'],
  ['brokenWatch', 'watch-break'],
] as const;

/** A step that hits one host or agent, without the fields that name the target. */
type MemberFault =
  | { readonly type: 'host-crash' | 'host-restart' | 'host-pause' | 'agent-crash' }
  | { readonly type: 'clock-skew'; readonly offsetMs: number }
  | { readonly type: 'partition'; readonly direction: 'both' | 'in' | 'out' };

export class Nemesis {
  private readonly cluster: SwarmCluster;
  private readonly random: Random;
  private readonly faultTypes: (keyof ProcessFaults)[];
  private readonly phase = sharedAbortController();
  private readonly driver: FaultDriver;
  private readonly held: Promise<void>[] = [];

  constructor(cluster: SwarmCluster, random: Random) {
    this.cluster = cluster;
    this.random = random;
    const { clock, swarm } = cluster;
    this.faultTypes = (Object.keys(swarm.blows) as (keyof ProcessFaults)[]).filter(
      (faultType) => swarm.blows[faultType],
    );
    this.driver = new FaultDriver({ clock, signal: this.phase.signal, durationMs: Number.POSITIVE_INFINITY });
  }

  start(): void {
    const { cluster, random } = this;
    const { rates } = cluster.swarm;
    this.hold(Number.POSITIVE_INFINITY, () => cluster.addRule(storeRule(rates, random.fork('store'))));
    for (const [id, type] of RATE_FAULTS.filter(([rate]) => rates[rate] > 0))
      this.runStep({ id, type, percent: 100 * rates[id], delayMs: MAX_DELAY_MS });
    if (this.faultTypes.length > 0) this.schedule().catch((error) => cluster.timeline.fail(error));
  }

  /** Ends the fault phase, and resolves when every fault is healed. */
  async heal(): Promise<void> {
    this.phase.abort();
    await Promise.all(this.held);
  }

  private hold(durationMs: number, inject: () => () => void): void {
    this.held.push(
      this.driver.injectFor(durationMs, inject).catch((error) => this.cluster.timeline.fail(error)),
    );
  }

  private runStep(step: WorldFault, member?: Member): void {
    const injection = { durationMs: durationOf(step), random: this.random.fork(step.id), hit: () => {} };
    this.hold(injection.durationMs, () => injectClusterFault(this.cluster, step, injection, member));
  }

  private async schedule(): Promise<void> {
    const { cluster, random, faultTypes } = this;
    for (;;) {
      await this.driver.sleep(random.next() * 2 * cluster.swarm.faultEveryMs);
      if (this.phase.signal.aborted) return;
      this.inject(faultTypes[random.below(faultTypes.length)]!);
    }
  }

  private inject(faultType: keyof ProcessFaults): void {
    const { cluster, random } = this;
    const { hosts, agents, history, network } = cluster;
    const host = hosts[random.below(hosts.length)]!;
    const agent = agents[random.below(agents.length)]!;
    const forMs = MAX_FAULT_MS * random.next() ** 2;
    const either = (hostShare: number) => (random.next() < hostShare ? host : agent);
    const hit = (member: Member, fault: MemberFault, durationMs = forMs) => {
      const target = { kind: member instanceof SimHost ? 'Host' : 'Node', name: member.machine };
      this.runStep({ ...fault, id: faultType, target, count: 1, durationMs }, member);
    };
    const restartStore = () => this.runStep({ id: faultType, type: 'store-restart' });
    const holdRule = (rule: NetworkFaults) => this.hold(forMs, () => cluster.addRule(rule));
    const injectors: Record<keyof ProcessFaults, () => void> = {
      crashHost: () => hit(host, { type: 'host-crash' }),
      rollHost: () => hit(host, { type: 'host-restart' }),
      crashAgent: () => hit(agent, { type: 'agent-crash' }),
      pauseHost: () => hit(host, { type: 'host-pause' }),
      wrongClock: () =>
        hit(either(0.7), {
          type: 'clock-skew',
          offsetMs: random.next() < 0.5 ? WRONG_CLOCK_MS : -WRONG_CLOCK_MS,
        }),
      restartServer: restartStore,
      restartAll: () => {
        for (const member of hosts) hit(member, { type: 'host-crash' }, forMs * random.next());
        for (const member of agents) hit(member, { type: 'agent-crash' }, forMs * random.next());
        restartStore();
      },
      cutOff: () => hit(either(0.5), { type: 'partition', direction: 'both' }),
      oneWay: () => hit(either(0.7), { type: 'partition', direction: random.next() < 0.5 ? 'in' : 'out' }),
      // Scenarios have no step for the remaining faults. A clock jump is never healed.
      jumpClock: () => host.skewClock((random.next() - 0.5) * 2_000),
      pauseAgent: () => this.hold(forMs, () => agent.pause()),
      split: () => holdRule(splitRule(SPLITS[random.below(SPLITS.length)]!)),
      oldClaims: () =>
        this.hold(forMs, () => {
          const [rollBack, join] = [network.markVolatile(), cluster.addRule(splitRule(ONE_ISOLATED))];
          return () => {
            rollBack();
            join();
          };
        }),
      fullDisk: () => holdRule(fullLeaderRule(random.below(SITES))),
    };
    history.log(`${faultType} (${host.machine} or ${agent.machine}) for ${Math.round(forMs)} ms`);
    injectors[faultType]();
  }
}
