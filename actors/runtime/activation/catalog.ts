// The activations of one host. The catalog finds or creates them by identity, and deactivates those that are settled
// and idle. A deactivated actor costs only its stored record.

import { backgroundOf } from '../../../messaging/background-clock.ts';
import { type ActorId, isCustomPlural, keyOf, shardOf } from '../../../messaging/identity.ts';
import type { Clock, Timer } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Behavior } from '../behavior.ts';
import { DEFAULT_LIMITS } from '../limits.ts';
import { newestVersion, type ReadableVersions } from '../store/record/versions.ts';
import { ActorCounts } from '../telemetry/actor-counts.ts';
import { RequestIdUsage } from '../telemetry/request-id-usage.ts';
import { Activation } from './activation.ts';
import type { ActivationHost, ActorKind } from './activation-host.ts';

/** The interval between checks for idle activations. */
const SWEEP_MS = 15_000;
/** The number of idle, settled activations kept in memory after a burst. Older ones are loaded again when needed. */
const MAX_IDLE_ACTIVATIONS = 1_000;

export class Catalog {
  private readonly host: ActivationHost;
  private readonly kinds = new Map<string, ActorKind>();
  private readonly activations = new Map<string, Activation>();
  /** The activations by shard, so that giving up all shards visits each activation once. */
  private readonly byShard = new Map<number, Set<Activation>>();
  /** By shard, the callback of a pending {@link untilIdle}. */
  private readonly idleWaiters = new Map<number, () => void>();
  private sweeper: Timer | undefined;
  private trimAtSize = 2 * MAX_IDLE_ACTIVATIONS;

  constructor(host: ActivationHost) {
    this.host = host;
  }

  /**
   * Adds, replaces or removes a kind. Senders of queued messages retry, and reach an activation of the new behavior.
   */
  register(plural: string, behavior: Behavior | undefined): void {
    for (const activation of this.activations.values())
      if (activation.id.plural === plural) this.deactivate(activation);
    if (!behavior) return void this.kinds.delete(plural);
    const counts = this.kinds.get(plural)?.counts ?? new ActorCounts();
    const limits = { ...DEFAULT_LIMITS, ...behavior.limits };
    this.kinds.set(plural, { behavior, limits, counts, requestIdUsage: new RequestIdUsage(behavior.name) });
  }

  /** For `health()`. */
  warnings(clock: Clock): string[] {
    return [...this.kinds.values()].flatMap(({ requestIdUsage }) => requestIdUsage.warning(clock) ?? []);
  }

  /** The record versions that these kinds can read, in the format of heartbeats. */
  get readableVersions(): ReadableVersions {
    const versions = [...this.kinds].map(
      ([plural, { behavior }]) => [plural, newestVersion(behavior.codec ?? {})] as const,
    );
    return Object.fromEntries(versions.filter(([, version]) => version > 1));
  }

  get size(): number {
    return this.activations.size;
  }

  get all(): Iterable<Activation> {
    return this.activations.values();
  }

  get counts(): (readonly [string, ActorCounts])[] {
    return [...this.kinds].map(([plural, { counts }]) => [plural, counts]);
  }

  behavior(plural: string): Behavior | undefined {
    return this.kinds.get(plural)?.behavior;
  }

  find(key: string): Activation | undefined {
    return this.activations.get(key);
  }

  /** Returns the actor's activation on this host, and creates an unloaded one if there is none. */
  activate(id: ActorId): Activation {
    const key = keyOf(id);
    const known = this.activations.get(key);
    if (known) return known;
    const kind = this.kinds.get(id.plural);
    if (!kind) {
      const message = `the server doesn't have a resource type "${id.plural}"`;
      // The view of this host may not show the definition of a new kind yet, so the sender retries.
      throw new TroupeError(isCustomPlural(id.plural) ? 'UNAVAILABLE' : 'UNSUPPORTED', message);
    }
    if (this.activations.size >= this.trimAtSize) this.trim();
    const activation = new Activation(id, kind, this.host);
    this.activations.set(key, activation);
    this.activationsInShardOf(activation).add(activation);
    this.sweeper ??= backgroundOf(this.host.world.clock).after(SWEEP_MS, () => this.sweep());
    return activation;
  }

  doubtRecords(): void {
    for (const activation of this.activations.values()) activation.doubt();
  }

  inShard(shard: number): Iterable<Activation> {
    return this.byShard.get(shard) ?? [];
  }

  /** Immediately deactivates every actor of a shard. */
  dropShard(shard: number): void {
    for (const activation of this.inShard(shard)) this.deactivate(activation);
  }

  /** True if no activation of the shard has queued messages or effects in flight. */
  isIdle(shard: number): boolean {
    return [...this.inShard(shard)].every(({ idle }) => idle);
  }

  /** Resolves when the shard is idle, or after `withinMs`. */
  async untilIdle(shard: number, withinMs: number): Promise<void> {
    if (this.isIdle(shard)) return;
    const wait = new AbortController();
    this.idleWaiters.set(shard, () => this.isIdle(shard) && wait.abort());
    await this.host.world.clock.sleep(withinMs, wait.signal);
    this.idleWaiters.delete(shard);
  }

  /** Called when an activation becomes idle. */
  onIdle({ id }: Pick<Activation, 'id'>): void {
    if (this.idleWaiters.size > 0) this.idleWaiters.get(shardOf(id, this.host.limits.shards))?.();
  }

  /** Senders of queued messages retry. */
  deactivate(activation: Activation): void {
    this.activations.delete(activation.key);
    this.activationsInShardOf(activation).delete(activation);
    activation.close();
  }

  private activationsInShardOf({ shard }: Activation): Set<Activation> {
    if (!this.byShard.has(shard)) this.byShard.set(shard, new Set());
    return this.byShard.get(shard)!;
  }

  stop(): void {
    this.sweeper?.cancel();
    for (const activation of this.activations.values()) activation.close();
    this.activations.clear();
    this.byShard.clear();
  }

  /** Deactivates the least recently used settled activations. */
  private trim(): void {
    const candidates = [...this.activations.values()].filter(({ idle, settled }) => idle && settled);
    candidates.sort((left, right) => right.usedAt - left.usedAt);
    for (const activation of candidates.slice(MAX_IDLE_ACTIVATIONS)) this.deactivate(activation);
    this.trimAtSize = this.activations.size + MAX_IDLE_ACTIVATIONS;
  }

  private sweep(): void {
    this.trimAtSize = 2 * MAX_IDLE_ACTIVATIONS;
    this.sweeper = undefined;
    const now = this.host.world.clock.monotonic();
    for (const activation of this.activations.values()) {
      const { idleMs } = this.kinds.get(activation.id.plural)!.limits;
      if (!activation.idle || !activation.settled || now - activation.usedAt < idleMs) continue;
      this.deactivate(activation);
    }
    if (this.activations.size > 0)
      this.sweeper = backgroundOf(this.host.world.clock).after(SWEEP_MS, () => this.sweep());
  }
}
