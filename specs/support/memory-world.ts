// The ports of simulated processes: the memory network, a manual clock that skips idle time, and a shared log.
import { type MemoryNetwork, memoryNetwork, seededRandom } from '../../messaging/memory/index.ts';
import type { Trace, World } from '../../messaging/ports.ts';
import { IdleSkippingClock } from './idle-skipping-clock.ts';

interface LogLine {
  readonly level: string;
  readonly message: string;
  readonly fields?: Record<string, unknown>;
}

export class MemoryWorld {
  readonly cluster = 'spec';
  readonly clock: IdleSkippingClock = new IdleSkippingClock({
    version: () => this.writes() + this.lines.length,
    hasFaults: () => Object.values(this.network.faults).some(Boolean),
  });
  readonly random = seededRandom(1);
  readonly network: MemoryNetwork;
  /** The log lines of all processes. */
  readonly lines: LogLine[] = [];
  readonly trace: Trace = {
    log: (level, message, fields) => void this.lines.push({ level, message, fields }),
    with: () => this.trace,
  };

  constructor(maxPayloadBytes?: number) {
    this.network = memoryNetwork({ clock: this.clock, random: this.random.fork('network'), maxPayloadBytes });
  }

  /** The number of writes so far, without those of leases, which an idle host renews. */
  private writes(): number {
    let count = 0;
    for (const { name, lastRevision } of this.network.buckets.values())
      if (!name.endsWith('_leases')) count += lastRevision;
    return count;
  }

  /** Returns the ports for the process `name`. */
  of(name: string): World {
    const { clock, random, network, trace } = this;
    return { clock, random: random.fork(name), bus: network.bus(name), store: network.store(name), trace };
  }

  /** Collects the facts published from now on, as subject suffixes such as `pods.default.web.ready`. */
  facts(): string[] {
    const published: string[] = [];
    const root = `troupe.${this.cluster}.fact.`;
    this.network
      .bus('listener')
      .subscribe(`${root}>`, ({ subject }) => published.push(subject.slice(root.length)));
    return published;
  }
}
