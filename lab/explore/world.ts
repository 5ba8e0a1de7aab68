// The simulated world of one run: replicas as `serve` starts them, their store, and no cluster.

import type { DurableKind } from '../../actors/resources/index.ts';
import type { ActorRecord } from '../../actors/runtime/index.ts';
import { type Standalone, startStandalone } from '../../actors/user-kinds/standalone.ts';
import { skippableMs } from '../../messaging/background-clock.ts';
import type { Entry, World } from '../../messaging/ports.ts';
import { SimCluster } from '../sim/cluster.ts';
import { IdleDetector } from '../sim/idle.ts';
import type { SimProcess } from '../sim/process.ts';
import { CLUSTER } from '../sim/trace.ts';

/** Two, so that both replicas of a rolling deploy run actors. */
const SHARDS = 2;
/** Background work still runs this long before each timer. */
const RESUME_MS = 20;

/** One replica alone has no peer and loses no message, so its heartbeats and sweeps have nothing to detect. */
class LoneReplica extends IdleDetector {
  /** The starts and deploys in progress. */
  changes = 0;

  override get isIdle(): boolean {
    return this.changes === 0;
  }

  override skippableMs(freeMs: number): number {
    return skippableMs(freeMs, { resumeMs: RESUME_MS });
  }
}

interface Replica {
  readonly process: SimProcess;
  running?: Standalone;
}

export class ExploreWorld extends SimCluster {
  onRecord: (key: string, record: ActorRecord | undefined) => void = () => {};
  hooks: Pick<World, 'simulateInvocation' | 'simulateAction' | 'onMutation' | 'onError'> = {};
  readonly #idle = new LoneReplica(() => this.timeline.elapsedMs);
  readonly #replicas = new Map<string, Replica>();

  constructor() {
    // The steps alone decide a run.
    super({ seed: 1, shards: SHARDS });
    this.timeline.idle = this.#idle;
    // Other messages can arrive during a commit, and actors that keep answering each other use up time.
    this.addLatency({ onWrite: () => ({ delayMs: 1 }) });
  }

  get isChanging(): boolean {
    return !this.#idle.isIdle;
  }

  /** Runs a change of the replicas, during which no heartbeat is skipped. */
  change(work: () => Promise<void>): Promise<void> {
    this.#idle.changes += 1;
    return work().finally(() => {
      this.#idle.changes -= 1;
    });
  }

  /** Errors: those of `serve`. */
  async start(name: string, definitions: readonly DurableKind[]): Promise<void> {
    const replica: Replica = { process: this.newProcess(name) };
    this.#replicas.set(name, replica);
    const world = { ...replica.process.world, ...this.hooks };
    const options = { world, cluster: CLUSTER, name, definitions, limits: { shards: SHARDS } };
    replica.running = await startStandalone(options);
  }

  /** Hands the replica's actors over. */
  async stop(name: string): Promise<void> {
    const replica = this.#replicas.get(name);
    await replica?.running?.stop();
    replica?.process.crash();
    this.#replicas.delete(name);
  }

  /** Kills all replicas. The signals of their work are aborted, so that it releases what it holds in this process. */
  crash(): void {
    for (const { process, running } of this.#replicas.values()) {
      process.crash();
      for (const host of running?.hosts ?? []) host.crash();
    }
    this.#replicas.clear();
  }

  protected override onCommit({ key }: Entry, record: ActorRecord | undefined): void {
    this.onRecord(key, record);
  }
}
