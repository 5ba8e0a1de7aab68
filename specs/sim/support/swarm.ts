// What one seed is about: how large its cluster is and which faults are switched on, at which rates. Each seed draws a
// subset, since faults that are always all on hide each other.

import type { Random } from '../../../messaging/ports.ts';
import { PROMISE_MS } from '../../../schemas/protocols/node.ts';
import { SHAPES, type Shape } from './shapes.ts';

/** Rates are per message, write, read or watched entry, in [0, 1); 0 is off. */
export interface Rates {
  readonly lost: number;
  readonly doubled: number;
  readonly delayed: number;
  readonly lostRequest: number;
  readonly lostReply: number;
  readonly lateWrite: number;
  readonly lostRead: number;
  /** Answered by a leader that was deposed and has not heard of it. */
  readonly deposedRead: number;
  readonly brokenWatch: number;
  readonly lateWatch: number;
}

/** What the nemesis does to whole processes. */
export interface Blows {
  readonly crashHost: boolean;
  readonly pauseHost: boolean;
  readonly crashAgent: boolean;
  readonly cutOff: boolean;
  readonly restartServer: boolean;
  readonly jumpClock: boolean;
  /** A host leaves in good order and comes back, so that shards are handed over. */
  readonly rollHost: boolean;
  /** One direction of a process is cut: it is heard and hears nothing, or the other way round. */
  readonly oneWay: boolean;
  readonly pauseAgent: boolean;
  /** The cluster falls into two parts, 2|1, or into three, 1|1|1, in which nobody has a majority of the servers. */
  readonly split: boolean;
  /** All hosts, all agents and the servers at once. */
  readonly restartAll: boolean;
  /** The clock of one machine is ten minutes off. */
  readonly wrongClock: boolean;
  /** One site is alone, and afterwards a server leads that has not heard who has claimed which shard meanwhile. */
  readonly oldClaims: boolean;
  /** The server that leads the streams can store nothing until another leads them. */
  readonly fullDisk: boolean;
}

export interface Swarm {
  readonly hosts: number;
  readonly nodes: number;
  /** Real agents over simulated runtimes, instead of models of agents. */
  readonly realAgents: boolean;
  /** A second machine is given the name of the first; with real agents only. */
  readonly twins: boolean;
  readonly clients: number;
  readonly pods: number;
  /** What clients make; each seed has servers and a drawn subset of the others. */
  readonly shapes: readonly Shape[];
  /** The share of requests that change the settings which configured pods mount. */
  readonly configures: number;
  /** There are Services over all pods; with real agents only. */
  readonly services: boolean;
  /** The share of requests about claims and volumes; without any, no pod uses them. */
  readonly stores: number;
  readonly counters: number;
  readonly alarms: number;
  readonly shards: number;
  /** Timers of the same instant run in a drawn order. */
  readonly drawnTies: boolean;
  /** A message takes up to this long; 0: none. */
  readonly latencyMs: number;
  /** Hosts' clocks differ by up to this. */
  readonly skewMs: number;
  readonly rates: Rates;
  readonly blows: Blows;
  /** Modelled agents say of pods that run that they are ready. */
  readonly saysReady?: boolean;
  /** How long a modelled agent keeps a promise; short ones make it refuse what it has granted. */
  readonly promiseMs: number;
  /** Mean time between two blows. */
  readonly blowEveryMs: number;
  /** Mean time between two requests of one client. */
  readonly thinkMs: number;
  readonly safetyMs: number;
  /** At the end, the cluster idles until settled actors must have left memory. That is slow, so few seeds do. */
  readonly idles: boolean;
  /** Users and blows go on until so many pods have come and gone; absent: for `safetyMs`, however many there are. */
  readonly removals?: number;
}

/** What happens to whole machines has seeds of its own (specs/sim/stories), one kind at a time. */
const MACHINE_BLOWS = {
  pauseAgent: false,
  split: false,
  restartAll: false,
  wrongClock: false,
  oldClaims: false,
  fullDisk: false,
};

/** No faults at all, to switch on one of them. */
export const CALM: Pick<Swarm, 'rates' | 'blows'> = {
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
  blows: {
    crashHost: false,
    pauseHost: false,
    crashAgent: false,
    cutOff: false,
    restartServer: false,
    jumpClock: false,
    rollHost: false,
    oneWay: false,
    ...MACHINE_BLOWS,
  },
};

/** True when hosts come and go in good order and nothing else goes wrong. */
export function isOrderly({ rates, blows }: Swarm): boolean {
  const struck = Object.entries(blows).filter(([blow, on]) => on && blow !== 'rollHost');
  return struck.length === 0 && Object.values(rates).every((rate) => rate === 0);
}

/** Draws the swarm of a seed. */
export function drawSwarm(random: Random): Swarm {
  const on = (chance: number) => random.next() < chance;
  const rate = (chance: number, most: number) => (on(chance) ? most * random.next() ** 2 : 0);
  const deposed = random.fork('deposed');
  const between = (least: number, most: number) => least + random.below(most - least + 1);
  return {
    hosts: between(1, 4),
    nodes: between(1, 4),
    realAgents: on(0.5),
    twins: random.fork('twins').next() < 0.25,
    clients: between(1, 3),
    pods: between(2, 10),
    shapes: SHAPES.filter((shape) => shape === 'server' || on(0.5)),
    configures: 0.2 * random.next(),
    services: random.fork('services').next() < 0.4,
    stores: 0,
    counters: between(1, 3),
    alarms: between(1, 3),
    shards: [1, 4, 16][random.below(3)]!,
    drawnTies: on(0.5),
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
    blows: {
      crashHost: on(0.6),
      pauseHost: on(0.6),
      crashAgent: on(0.4),
      cutOff: on(0.4),
      restartServer: on(0.25),
      jumpClock: on(0.2),
      rollHost: on(0.4),
      oneWay: random.fork('one way').next() < 0.3,
      ...MACHINE_BLOWS,
    },
    promiseMs: on(0.3) ? 50 + random.below(500) : PROMISE_MS,
    blowEveryMs: 2_000 + random.next() * 13_000,
    thinkMs: 200 + random.next() * 1_800,
    safetyMs: 40_000 + random.next() * 60_000,
    idles: on(0.1),
  };
}
