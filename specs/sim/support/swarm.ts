// The parameters of one seed: the size of its cluster, the enabled faults and their rates. Each seed enables a random
// subset of the faults (swarm testing), because faults that are always on mask each other.

import type { Random } from '../../../messaging/ports.ts';
import { RESERVATION_MS } from '../../../schemas/protocols/node.ts';
import { SHAPES, type Shape } from './shapes.ts';

/** Probabilities per message, write, read or watch entry, in [0, 1). 0 disables the fault. */
export interface Rates {
  readonly lost: number;
  readonly doubled: number;
  readonly delayed: number;
  readonly lostRequest: number;
  readonly lostReply: number;
  readonly lateWrite: number;
  readonly lostRead: number;
  /** A read that is served by a deposed leader that does not know it yet. */
  readonly deposedRead: number;
  readonly brokenWatch: number;
  readonly lateWatch: number;
}

/** The faults that hit whole processes or servers. */
export interface ProcessFaults {
  readonly crashHost: boolean;
  readonly pauseHost: boolean;
  readonly crashAgent: boolean;
  readonly partition: boolean;
  readonly restartStore: boolean;
  readonly jumpClock: boolean;
  /** A host shuts down gracefully and restarts, so that its shards are handed over. */
  readonly restartHost: boolean;
  /** A one-way partition: a process can send but not receive, or the reverse. */
  readonly oneWayPartition: boolean;
  readonly pauseAgent: boolean;
  /** The cluster splits 2|1, or 1|1|1, where no side has a majority of the servers. */
  readonly partitionSites: boolean;
  /** All hosts, agents and servers restart at once. */
  readonly restartAll: boolean;
  /** The clock of one machine is ten minutes off. */
  readonly skewClock: boolean;
  /**
   * One site is isolated. Afterwards, a server that missed the shard leases taken in the meantime becomes the leader.
   */
  readonly rollBackLeases: boolean;
  /** The streams' leader has a full disk until another server takes over. */
  readonly fillLeaderDisk: boolean;
}

export interface Swarm {
  readonly hosts: number;
  readonly nodes: number;
  /** Uses real agents on simulated runtimes instead of the agent model. */
  readonly realAgents: boolean;
  /** A second machine uses the node name of the first. Only with real agents. */
  readonly duplicateNodeName: boolean;
  readonly clients: number;
  readonly pods: number;
  /** The pod shapes that clients create: `server` and a random subset of the others. */
  readonly shapes: readonly Shape[];
  /** The share of requests that change the ConfigMap that `configured` pods mount. */
  readonly configMapShare: number;
  /** Creates Services that select all pods. Only with real agents. */
  readonly services: boolean;
  /** The share of requests for claims and volumes. If it is 0, no pod uses them. */
  readonly storageShare: number;
  readonly counters: number;
  readonly alarms: number;
  readonly shards: number;
  /** Timers of the same instant run in a random order. */
  readonly randomTimerOrder: boolean;
  /** Default: true. */
  readonly skipIdleTime?: boolean;
  /** Concurrent commits form atomic batches. Default: drawn from the seed, unless other settings are given. */
  readonly batches?: boolean;
  /** The maximum message latency. 0 disables it. */
  readonly latencyMs: number;
  /** The maximum difference between the hosts' clocks. */
  readonly skewMs: number;
  readonly rates: Rates;
  readonly processFaults: ProcessFaults;
  /** The agent model reports running pods as Ready. */
  readonly reportsReady?: boolean;
  /** How long the agent model keeps a reservation. With a short time, it rejects pods whose offers it has granted. */
  readonly reservationMs: number;
  /** Mean time between two process faults. */
  readonly faultEveryMs: number;
  /** Mean time between two requests of one client. */
  readonly requestIntervalMs: number;
  readonly faultPhaseMs: number;
  /**
   * At the end, the cluster idles until all settled actors must have been deactivated. This is slow, so few seeds do
   * it.
   */
  readonly checksIdleMemory: boolean;
  /**
   * Clients and faults continue until this many pods have been created and deleted. Default: they stop after
   * `faultPhaseMs`.
   */
  readonly podsToDelete?: number;
}

/** Faults of whole machines are tested one type at a time in specs/sim/fault-scenarios.long.spec.ts. */
const MACHINE_FAULTS_OFF = {
  pauseAgent: false,
  partitionSites: false,
  restartAll: false,
  skewClock: false,
  rollBackLeases: false,
  fillLeaderDisk: false,
};

/** No faults. A base for swarms that enable a single fault. */
export const NO_FAULTS: Pick<Swarm, 'rates' | 'processFaults'> = {
  rates: {
    lost: 0,
    doubled: 0,
    delayed: 0,
    lostRequest: 0,
    lostReply: 0,
    lateWrite: 0,
    lostRead: 0,
    deposedRead: 0,
    brokenWatch: 0,
    lateWatch: 0,
  },
  processFaults: {
    crashHost: false,
    pauseHost: false,
    crashAgent: false,
    partition: false,
    restartStore: false,
    jumpClock: false,
    restartHost: false,
    oneWayPartition: false,
    ...MACHINE_FAULTS_OFF,
  },
};

/** Whether graceful host restarts are the only enabled fault. */
export function hasOnlyGracefulRestarts({ rates, processFaults }: Swarm): boolean {
  const enabled = Object.entries(processFaults).filter(([fault, on]) => on && fault !== 'restartHost');
  return enabled.length === 0 && Object.values(rates).every((rate) => rate === 0);
}

/** Draws the swarm of a seed. */
export function drawSwarm(random: Random): Swarm {
  const on = (chance: number) => random.next() < chance;
  const rate = (chance: number, max: number) => (on(chance) ? max * random.next() ** 2 : 0);
  const deposed = random.fork('deposed');
  const between = (min: number, max: number) => min + random.below(max - min + 1);
  return {
    hosts: between(1, 4),
    nodes: between(1, 4),
    realAgents: on(0.5),
    duplicateNodeName: random.fork('twins').next() < 0.25,
    clients: between(1, 3),
    pods: between(2, 10),
    shapes: SHAPES.filter((shape) => shape === 'server' || on(0.5)),
    configMapShare: 0.2 * random.next(),
    services: random.fork('services').next() < 0.4,
    storageShare: 0,
    counters: between(1, 3),
    alarms: between(1, 3),
    shards: [1, 4, 16][random.below(3)]!,
    randomTimerOrder: on(0.5),
    latencyMs: on(0.7) ? 1 + random.next() * 40 : 0,
    skewMs: on(0.4) ? random.next() * 1_500 : 0,
    rates: {
      lost: rate(0.5, 0.15),
      doubled: rate(0.5, 0.2),
      delayed: rate(0.5, 0.2),
      lostRequest: rate(0.4, 0.1),
      lostReply: rate(0.5, 0.2),
      lateWrite: rate(0.4, 0.2),
      lostRead: rate(0.3, 0.1),
      deposedRead: deposed.next() < 0.3 ? 0.1 * deposed.next() ** 2 : 0,
      brokenWatch: rate(0.3, 0.1),
      lateWatch: rate(0.4, 0.3),
    },
    processFaults: {
      crashHost: on(0.6),
      pauseHost: on(0.6),
      crashAgent: on(0.4),
      partition: on(0.4),
      restartStore: on(0.25),
      jumpClock: on(0.2),
      restartHost: on(0.4),
      oneWayPartition: random.fork('one way').next() < 0.3,
      ...MACHINE_FAULTS_OFF,
    },
    reservationMs: on(0.3) ? 50 + random.below(500) : RESERVATION_MS,
    faultEveryMs: 2_000 + random.next() * 13_000,
    requestIntervalMs: 200 + random.next() * 1_800,
    faultPhaseMs: 40_000 + random.next() * 60_000,
    checksIdleMemory: on(0.1),
  };
}
