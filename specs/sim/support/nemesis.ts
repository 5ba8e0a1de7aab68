// Injects the faults of a swarm: its rates from the start, and one fault of a process or server after another.
import { partitionRule, shareRule } from '../../../lab/sim/network-faults.ts';
import type { Random } from '../../../messaging/ports.ts';
import type { SwarmCluster } from './cluster.ts';
import { fullLeaderRule, SITES, splitRule, storeRule } from './faults.ts';
import type { Blows } from './swarm.ts';

/** How far a wrong clock is off. */
export const WRONG_MS = 600_000;
const ONE_ALONE = [0, 0, 1] as const;
/** Which part each site is in. */
const SPLITS = [ONE_ALONE, [0, 1, 0], [1, 0, 0], [0, 1, 2]] as const;
/** The longest that a process stays paused, partitioned or down: well beyond a lease. */
const LONGEST_MS = 15_000;
/** Longer than an attempt of the router, so that retries meet their originals. */
const LONGEST_DELAY_MS = 8_000;

const RATE_FAULTS = [
  ['doubled', 'message-duplication'],
  ['delayed', 'message-reordering'],
  ['lost', 'message-loss'],
  ['lostReply', 'write-ack-loss'],
  ['brokenWatch', 'watch-break'],
] as const;

export class Nemesis {
  private readonly cluster: SwarmCluster;
  private readonly random: Random;
  private readonly blows: (keyof Blows)[];
  private readonly repairs = new Set<() => void>();
  private healed = false;

  constructor(cluster: SwarmCluster, random: Random) {
    this.cluster = cluster;
    this.random = random;
    const { blows } = cluster.swarm;
    this.blows = (Object.keys(blows) as (keyof Blows)[]).filter((blow) => blows[blow]);
  }

  start(): void {
    const { cluster, random } = this;
    const { rates } = cluster.swarm;
    this.repairs.add(cluster.addRule(storeRule(rates, random.fork('store'))));
    for (const [id, type] of RATE_FAULTS.filter(([rate]) => rates[rate] > 0)) {
      const fault = { id, type, percent: 100 * rates[id], delayMs: LONGEST_DELAY_MS };
      this.repairs.add(cluster.addRule(shareRule(fault, { random: random.fork(id), hit: () => {} })));
    }
    if (this.blows.length > 0) this.schedule();
  }

  heal(): void {
    this.healed = true;
    for (const repair of this.repairs) repair();
    this.repairs.clear();
  }

  private schedule(): void {
    const { timeline, swarm } = this.cluster;
    timeline.after(this.random.next() * 2 * swarm.blowEveryMs, () => {
      if (this.healed) return;
      this.strike(this.blows[this.random.below(this.blows.length)]!);
      this.schedule();
    });
  }

  private strike(blow: keyof Blows): void {
    const { cluster, random } = this;
    const { hosts, agents, history, network, clock } = cluster;
    const host = hosts[random.below(hosts.length)]!;
    const agent = agents[random.below(agents.length)]!;
    const forMs = LONGEST_MS * random.next() ** 2;
    const either = (hostShare: number) => (random.next() < hostShare ? host : agent);
    const hold = (repair: () => void, ms = forMs) => {
      this.repairs.add(repair);
      clock.after(ms, () => this.repairs.delete(repair) && repair());
    };
    const partition = (name: string, direction: 'both' | 'in' | 'out') =>
      hold(cluster.addRule(partitionRule(name, direction, clock, forMs)));
    const strikes: Record<keyof Blows, () => void> = {
      crashHost: () => hold(host.keepDown()),
      rollHost: () => hold(host.shutDown()),
      crashAgent: () => hold(agent.keepDown()),
      pauseHost: () => hold(host.pause()),
      pauseAgent: () => hold(agent.pause()),
      jumpClock: () => host.skewClock((random.next() - 0.5) * 2_000),
      wrongClock: () => hold(either(0.7).skewClock(random.next() < 0.5 ? WRONG_MS : -WRONG_MS)),
      restartServer: () => network.restart(),
      restartAll: () => {
        for (const member of [...hosts, ...agents]) hold(member.keepDown(), forMs * random.next());
        network.restart();
      },
      cutOff: () => partition(either(0.5).machine, 'both'),
      oneWay: () => partition(either(0.7).machine, random.next() < 0.5 ? 'in' : 'out'),
      split: () => hold(cluster.addRule(splitRule(SPLITS[random.below(SPLITS.length)]!))),
      oldClaims: () => {
        const [goBack, join] = [network.markVolatile(), cluster.addRule(splitRule(ONE_ALONE))];
        hold(() => {
          goBack();
          join();
        });
      },
      fullDisk: () => hold(cluster.addRule(fullLeaderRule(random.below(SITES)))),
    };
    history.say(`${blow} (${host.machine} or ${agent.machine}) for ${Math.round(forMs)} ms`);
    strikes[blow]();
  }
}
