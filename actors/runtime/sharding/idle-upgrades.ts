// Finds the actors whose upgrade cannot wait for their next message, if the view omits them. After a host has acquired
// shards, it tries the samples of the kind's shapes. If they leave a doubt, it reads the kind in the background, and
// stores in the samples which shards are done. Once a single release runs, one host does that for all shards.
import { type ActorId, idOfKey, keyOf, shardOf } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Bucket, World } from '../../../messaging/ports.ts';
import { isShapeOfUnlistedFailure } from '../../../migrations/records/failed-machines.ts';
import { backOff } from '../../../schemas/back-off.ts';
import type { Catalog } from '../activation/catalog.ts';
import type { Release } from '../behavior.ts';
import type { RuntimeLimits } from '../limits.ts';
import { type ActorReply, hostMessage, WAKE } from '../message.ts';
import type { IndexReader } from '../store/index/index-reader.ts';
import { OTHERS, type Pass, SAMPLE_LIMITS, type Sample, ShapeSamples } from '../store/index/shape-samples.ts';
import type { ActorRecord } from '../store/record/record.ts';
import { shapeDigest } from '../store/record/shape.ts';
import { versionOf } from '../store/record/versions.ts';
import type { View } from '../store/view/view.ts';

/** The number of actors that are upgraded concurrently. */
const BATCH = 64;
const FIRST_RETRY_MS = 500;
const MAX_RETRY_MS = 30_000;
/** With more actors to retry, the whole pass is repeated. */
const MAX_FAILED = 1_024;

export interface UpgradeHost {
  readonly world: World;
  readonly limits: RuntimeLimits;
  readonly view: View;
  readonly bucket: Bucket;
  readonly index: IndexReader;
  readonly catalog: Catalog;
  readonly signal: AbortSignal;
  /** The plural of the user's kind that the host runs. */
  readonly shardGroup: string | undefined;
  /** True while the actor belongs to this host. */
  readonly hasLease: (id: ActorId) => boolean;
  readonly nextId: () => string;
}

/** What a pass over a kind does with its records. */
export interface Visitor {
  /** A record in an older version is upgraded too. */
  readonly version: number;
  onRead(): Promise<void> | void;
  /** Resolves to false if the actor is still outdated. */
  upgrade(id: ActorId, record: ActorRecord): Promise<boolean>;
}

/** By the digest of each sample that records still need, the shards in which some of them must be upgraded now. */
type Remaining = Map<string, Set<number>>;

export class IdleUpgrades {
  /** True while {@link readKind} of some host takes the place of this host's own passes. */
  isLeftToKindPass = (): boolean => false;
  private readonly host: UpgradeHost;
  /** The shards that were acquired meanwhile. */
  private readonly deferred = new Set<number>();
  private readonly pending = new Set<number>();
  private readonly kinds = new Map<string, Release>();
  /** By key, the actors whose upgrade has failed for a passing reason. Nothing else would start their new timers. */
  private readonly failed = new Map<string, { readonly release: Release; readonly message: string }>();
  private isRunning = false;

  constructor(host: UpgradeHost) {
    this.host = host;
  }

  /** Shards that are added during a pass share the next one. */
  add(shards: Iterable<number>): void {
    for (const shard of shards) this.deferred.add(shard);
    if (!this.isLeftToKindPass()) this.continueWithShards();
  }

  /** Call it when no pass over the kind can follow. */
  continueWithShards(): void {
    const shards = [...this.deferred];
    const kinds = shards.length > 0 ? this.outdatedKinds() : [];
    this.deferred.clear();
    if (kinds.length === 0) return;
    for (const [plural, release] of kinds) this.kinds.set(plural, release);
    for (const shard of shards) this.pending.add(shard);
    if (!this.isRunning) void this.run();
  }

  /** Call it when a pass over the kind has ended. */
  forgetShards(): void {
    this.deferred.clear();
  }

  /** Passes each actor whose upgrade cannot wait to the visitor, whichever host owns it. */
  async readKind(plural: string, release: Release, visitor: Visitor): Promise<void> {
    if (this.host.view.idle.isWhole(plural)) await this.upgradeRecords(plural, release, new Map(), visitor);
    else await this.upgradeShards(plural, release, this.allShards, visitor);
  }

  private get allShards(): number[] {
    return Array.from({ length: this.host.limits.shards }, (_, shard) => shard);
  }

  private ownActors(release: Release): Visitor {
    return {
      version: 1,
      onRead: () => this.checkFailures(MAX_FAILED),
      // A paused actor is upgraded when it is resumed.
      upgrade: async (id, { actor }) => !actor.isPaused && this.upgrade(id, release),
    };
  }

  /** For an actor that the view has. */
  async upgradeHeld(id: ActorId, release: Release): Promise<void> {
    await this.upgrade(id, release);
    if (this.failed.size > 0 && !this.isRunning) await this.run();
  }

  /** The kinds of which the view may omit records of another release. */
  private outdatedKinds(): [plural: string, Release][] {
    const { view, catalog, shardGroup } = this.host;
    return (shardGroup ? [shardGroup] : view.idle.largeKinds).flatMap((plural): [string, Release][] => {
      const release = catalog.behavior(plural)?.release;
      if (!release || view.idle.isWhole(plural)) return [];
      const digests = view.idle.summaryIfLarge(plural)?.digests;
      return digests && [...digests].every((digest) => digest === release.digest())
        ? []
        : [[plural, release]];
    });
  }

  private async run(): Promise<void> {
    const { kinds } = this;
    const { world, signal } = this.host;
    this.isRunning = true;
    // Not retry(): one back-off spans all shards, including those that arrive meanwhile.
    for (let failures = 0; this.pending.size + this.failed.size > 0 && !signal.aborted; ) {
      const shards = [...this.pending];
      this.pending.clear();
      try {
        await inParallel([...this.failed], Math.min(this.failed.size, BATCH), ([key, { release }]) =>
          this.upgrade(idOfKey(key), release),
        );
        if (shards.length > 0)
          for (const [plural, release] of kinds)
            await this.upgradeShards(plural, release, shards, this.ownActors(release));
        shards.length = 0;
        this.checkFailures(0);
      } catch (error) {
        if (signal.aborted) break;
        world.trace.log('warn', 'failed to upgrade idle actors', { message: String(error) });
        for (const shard of shards) this.pending.add(shard);
        await world.clock.sleep(backOff(failures++, FIRST_RETRY_MS, MAX_RETRY_MS), signal);
      }
    }
    kinds.clear();
    this.isRunning = false;
  }

  private checkFailures(tolerated: number): void {
    if (this.failed.size <= tolerated) return;
    const [key, { message }] = this.failed.entries().next().value!;
    throw new Error(`${key}: ${message}`);
  }

  private async upgradeShards(
    plural: string,
    release: Release,
    shards: readonly number[],
    visitor: Visitor,
  ): Promise<void> {
    const { bucket, index, signal } = this.host;
    const store = new ShapeSamples(bucket, plural);
    const samples = await store.read(index, signal);
    if (!samples) return void (await this.upgradeRecords(plural, release, new Map(), visitor));
    const own = release.digest();
    const isBehind = ({ shape }: Sample) =>
      (shape.version ?? 1) < visitor.version || isShapeOfUnlistedFailure(shape);
    const others = [...samples].filter(([, sample]) => sample.shape.release !== own || isBehind(sample));
    const isSettled = ({ shape, pass }: Sample) => {
      const checkedBy = shards.every((shard) => pass?.shards.includes(shard)) ? pass?.release : undefined;
      // Only a pass deletes the samples that are no longer needed.
      return (
        checkedBy === own || (samples.size <= SAMPLE_LIMITS.shapes && release.canAllWait(shape, checkedBy))
      );
    };
    if (others.every(([, sample]) => !isBehind(sample) && isSettled(sample))) return;
    const since = await bucket.lastRevision();
    const passes = new Map<string, Pass>();
    await inParallel(others, BATCH, async ([digest, sample]) => {
      passes.set(digest, await store.beginPass(digest, sample, own, since));
    });
    const remaining = await this.upgradeRecords(plural, release, samples, visitor);
    await inParallel([...passes], BATCH, ([digest, pass]) => {
      const urgent = remaining.get(digest);
      return store.endPass(digest, pass, urgent && this.allShards.filter((shard) => !urgent.has(shard)));
    });
  }

  /** Reads every record that was written before the call, and upgrades those that cannot wait. */
  private async upgradeRecords(
    plural: string,
    release: Release,
    samples: ReadonlyMap<string, Sample>,
    visitor: Visitor,
  ): Promise<Remaining> {
    const { world, view, limits, signal } = this.host;
    const remaining: Remaining = new Map();
    const keep = (digest: string, urgent?: ActorId) => {
      const sample = samples.get(digest);
      for (const one of !sample ? [OTHERS] : sample.writtenAt ? [digest, OTHERS] : [digest]) {
        if (!remaining.has(one)) remaining.set(one, new Set());
        if (urgent) remaining.get(one)!.add(shardOf(urgent, limits.shards));
      }
    };
    const batch: Promise<unknown>[] = [];
    await view.freshness.confirm();
    for await (const entry of view.idle.records(plural, signal)) {
      signal.throwIfAborted();
      await visitor.onRead();
      const { record } = entry;
      const id = idOfKey(entry.key);
      const digest = shapeDigest(this.host.index.rules, record);
      if (versionOf(record) < visitor.version || release.needsUpgradeNow(record, world.clock.now()))
        batch.push(visitor.upgrade(id, record).then((isUpgraded) => isUpgraded || keep(digest, id)));
      else keep(digest);
      entry.compact();
      if (batch.length >= BATCH) await Promise.all(batch.splice(0));
    }
    await Promise.all(batch);
    return remaining;
  }

  /** Resolves to false if the actor is still outdated, as when it belongs to another host. */
  private async upgrade(id: ActorId, release: Release): Promise<boolean> {
    const { catalog, hasLease, nextId } = this.host;
    this.failed.delete(keyOf(id));
    if (!hasLease(id)) return false;
    const activation = catalog.activate(id);
    const reply = await new Promise<ActorReply>((answer) =>
      activation.deliver(hostMessage(nextId(), { type: WAKE }, answer)),
    );
    if (!reply.ok && reply.error.retry && hasLease(id))
      this.failed.set(keyOf(id), { release, message: reply.error.message });
    return activation.current !== undefined && !release.isOutdated(activation.current.record);
  }
}
