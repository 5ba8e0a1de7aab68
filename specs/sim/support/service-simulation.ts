// Services that host users' kinds, and that crash and stall on a faulty network.

import type { LimitOverrides } from '../../../actors/resources/index.ts';
import { type KindHosts, startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import type { ActorDefinition } from '../../../index.ts';
import { ProcessClock } from '../../../lab/sim/clock.ts';
import { SimProcess } from '../../../lab/sim/process.ts';
import { Timeline } from '../../../lab/sim/timeline.ts';
import { memoryNetwork, type NetworkFaults, seededRandom } from '../../../messaging/memory/index.ts';
import type { Random } from '../../../messaging/ports.ts';

export const CLUSTER = 'sim';

export function networkFaults(random: Random): NetworkFaults {
  return {
    onMessage(_from, _to, subject) {
      if (subject.includes('.beat.')) return 'deliver';
      const draw = random.next();
      if (draw < 0.03) return 'drop';
      return draw < 0.1 ? { copies: 2, delayMs: random.below(20_000) } : { delayMs: random.below(40) };
    },
    onWrite(_client, _bucket, key) {
      const draw = key.includes('_actors_troupe_dev.default.') ? random.next() : 1;
      if (draw < 0.004) return draw < 0.002 ? 'loseReply' : 'loseRequest';
      return { delayMs: draw < 0.006 ? random.below(10_000) : random.below(5) };
    },
  };
}

export class ServiceSimulation {
  readonly timeline = new Timeline();
  readonly clock = new ProcessClock(this.timeline);
  readonly random;
  readonly network;
  readonly limits: LimitOverrides;
  private starts = 0;

  /** By default, the views of even seeds keep no idle actor. Every third seed commits in atomic batches. */
  constructor(seed: number, limits: LimitOverrides = seed % 2 === 0 ? { idleRecordBytes: 0 } : {}) {
    this.limits = limits;
    this.random = seededRandom(seed);
    this.network = memoryNetwork({ clock: this.clock, random: this.random.fork('network') });
    if (seed % 3 === 0) this.network.minBatchWrites = 2;
  }

  process(name: string): SimProcess {
    const { network, timeline } = this;
    return new SimProcess({ name, network, timeline, random: this.random.fork(`${name} ${++this.starts}`) });
  }

  /** Runs a service, which crashes or stalls at times until `untilMs`. Its first fault after `crashAt` is a crash. */
  async serve(
    name: string,
    definitions: readonly ActorDefinition[],
    untilMs: number,
    { start = startKindHosts, crashAt = Infinity } = {},
  ): Promise<void> {
    const { clock, random } = this;
    for (;;) {
      const process = this.process(name);
      const startedAt = clock.now();
      const options = { world: process.world, cluster: CLUSTER, name, definitions, limits: this.limits };
      const hosts: KindHosts | undefined = await start(options).catch((cause) => {
        if (startedAt > untilMs + 120_000)
          throw new Error(`${name} does not start without faults`, { cause });
        return undefined;
      });
      while (hosts) {
        await clock.sleep(3_000 + random.below(12_000));
        if (startedAt < crashAt && clock.now() >= crashAt) break;
        if (clock.now() > untilMs) return;
        if (random.next() < 0.5) break;
        process.pause();
        await clock.sleep(random.below(12_000));
        process.resume();
      }
      process.crash();
      hosts?.crash();
      await clock.sleep(random.below(8_000));
    }
  }
}
