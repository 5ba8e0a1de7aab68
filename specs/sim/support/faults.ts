// Network rules for faults that only Troupe's own tests inject: random latency, and failures inside a NATS cluster.
import type { NetworkFaults } from '../../../messaging/memory/index.ts';
import type { Random } from '../../../messaging/ports.ts';
import type { Rates } from './swarm.ts';

/** Longer than the store's timeout, so that a write can be stored after its writer has given up. */
const MAX_WRITE_DELAY_MS = 4_000;
const LATE_WATCH = { delayMs: 3_000 };

/** Each site has one server. */
export const SITES = 3;

export function latencyRule(latencyMs: number, random: Random): NetworkFaults {
  const delay = () => ({ delayMs: random.next() * latencyMs });
  return {
    onMessage: delay,
    onRead: delay,
    onWrite: () => ({ delayMs: random.next() * latencyMs, replyDelayMs: random.next() * latencyMs }),
    onWatch: () => ({ delayMs: random.next() * Math.min(latencyMs, 5) }),
  };
}

export function storeRule(rates: Rates, random: Random): NetworkFaults {
  const mostlyShort = (maxMs: number) => maxMs * random.next() ** 3;
  return {
    onWrite: () => {
      if (random.next() < rates.lostRequest) return 'loseRequest';
      return random.next() < rates.lateWrite
        ? { delayMs: mostlyShort(MAX_WRITE_DELAY_MS), replyDelayMs: mostlyShort(MAX_WRITE_DELAY_MS) }
        : 'ok';
    },
    onRead: () =>
      random.next() < rates.lostRead ? 'lose' : random.next() < rates.deposedRead ? 'before' : 'ok',
    onWatch: () => (random.next() < rates.lateWatch ? { delayMs: mostlyShort(1_000) } : 'ok'),
  };
}

/**
 * `parts` gives the side of the partition for each site, so `[0, 0, 1]` is 2|1. A side without a majority has no store.
 */
export function splitRule(parts: readonly number[]): NetworkFaults {
  const hasLeader = (client: string) => parts.filter((part) => part === parts[siteOf(client)]).length >= 2;
  return {
    onMessage: (from, to) => (parts[siteOf(from)] === parts[siteOf(to)] ? 'deliver' : 'drop'),
    onWrite: (client) => (hasLeader(client) ? 'ok' : 'loseRequest'),
    onRead: (client) => (hasLeader(client) ? 'ok' : 'lose'),
    onWatch: (client) => (hasLeader(client) ? 'ok' : LATE_WATCH),
  };
}

/** The leader at this site has a full disk. Writes fail, and the watches that it serves break once and then lag. */
export function fullLeaderRule(site: number): NetworkFaults {
  const broken = new Set<string>();
  return {
    onWrite: () => 'loseRequest',
    onWatch: (client) => {
      if (siteOf(client) !== site) return 'ok';
      if (broken.has(client)) return LATE_WATCH;
      broken.add(client);
      return 'break';
    },
  };
}

function siteOf(client: string): number {
  return Number(/\d+$/.exec(client)?.[0] ?? 0) % SITES;
}
