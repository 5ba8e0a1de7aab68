// The interface between an activation and its host: the store, shard ownership and lifecycle callbacks.

import type { ActorId } from '../../../messaging/identity.ts';
import type { Bucket, World } from '../../../messaging/ports.ts';
import type { Behavior } from '../behavior.ts';
import type { FactPublisher } from '../facts/facts.ts';
import type { ActorLimits, RuntimeLimits } from '../limits.ts';
import type { RevisionAges } from '../store/compaction/revision-ages.ts';
import type { IndexReader } from '../store/index/index-reader.ts';
import type { ActorRecord } from '../store/record/record.ts';
import type { View } from '../store/view/view.ts';
import type { ActorCounts } from '../telemetry/actor-counts.ts';
import type { MessageLog } from '../telemetry/message-log.ts';
import type { RequestIdUsage } from '../telemetry/request-id-usage.ts';
import type { Deadlines } from '../timers/deadlines.ts';

/** The state shared by all activations of one kind. */
export interface ActorKind {
  readonly behavior: Behavior;
  readonly limits: ActorLimits;
  readonly counts: ActorCounts;
  /** @internal */
  readonly requestIdUsage: RequestIdUsage;
}

export interface ActivationHost {
  readonly world: World;
  readonly limits: RuntimeLimits;
  readonly view: View;
  readonly bucket: Bucket;
  /** @internal */
  readonly index: IndexReader;
  /** @internal */
  readonly revisionAges: RevisionAges;
  readonly deadlines: Pick<Deadlines, 'backlog' | 'set' | 'revisionOf'>;
  readonly facts: FactPublisher;
  /** Undefined while the host does not record messages. */
  readonly messageLog: MessageLog | undefined;
  /** False while the actor's shard is paused, and once the host has given it up. */
  owns(id: ActorId): boolean;
  /** False once the host has given up the actor's shard. */
  hasLease(id: ActorId): boolean;
  /** @internal The same for a caller that knows the shard. */
  hasShard(shardGroup: string | undefined, shard: number): boolean;
  /** Returns a promise only if the actor's shard is paused. It resolves when the shard resumes or is lost. */
  untilResumed(id: ActorId): Promise<void> | undefined;
  readonly ownership: { acquiredAt(id: ActorId): number };
  /** False if the shard's previous owner handed it over with no work in flight, so no effect needs to be repeated. */
  mustResumeEffects(id: ActorId): boolean;
  /** Called when an activation has no queued messages and no effects in flight. */
  onIdle(activation: { readonly id: ActorId }): void;
  /** The newest record version of a kind that every running host can read. */
  newestCommonVersion(plural: string): number;
  /** False if its credential limits the host to the records of its own kinds. */
  readonly readsAllKinds: boolean;
  /** True when this process has seen a record under the key. */
  hasSeen(key: string): boolean;
  /** @internal */
  readonly unseenWrites: { expect(id: ActorId): Promise<void> };
  /** @internal Reports what was read or committed, for a kind that the view does not follow. */
  observeStored(key: string, record: ActorRecord | undefined, revision: number): void;
  /** Errors: `UNAVAILABLE` if the store has left the epoch of the view, in which a write was decided. */
  checkEpoch(): void;
  nextId(): string;
}
