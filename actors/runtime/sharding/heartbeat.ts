// What a host publishes about itself every second.

import type { ReadableVersions } from '../store/versions.ts';
import type { HostIncarnation } from './unique-name.ts';

/** By shard, the release whose hosts shall own it. The highest `order` in any heartbeat counts. */
export type ShardMoves = Readonly<Record<number, readonly [order: number, release: string]>>;

export interface HostHeartbeat extends HostIncarnation {
  readonly host: string;
  /** Increases with each heartbeat of an incarnation, so that a reordered one is ignored. */
  readonly number: number;
  /** The sender's own monotonic time. */
  readonly sentAt: number;
  /** `serving`: acquires shards; `leaving`: keeps its shards until handover; `gone`: stopped; `deaf`: not receiving. */
  readonly state: 'serving' | 'leaving' | 'gone' | 'deaf';
  readonly reads: ReadableVersions;
  // COMPAT(0.1.0): optional in a mixed-version cluster.
  /** The shards that it holds. Older hosts omit it. */
  readonly holds?: readonly number[];
  // COMPAT(0.2.0): absent from a host that drops the header `Troupe-Session` when it forwards a write.
  readonly sessions?: true;
  // COMPAT(0.4.0): absent from its hosts. Those that announce a `release` keep receipts, and those of 0.3.0 do not.
  readonly receipts?: true;
  // COMPAT(0.4.0): absent from its hosts, which also send no `OUTSIDE_WRITE`.
  /** From a host that does not follow every kind: the newest record versions that it knows to be stored. */
  readonly stored?: ReadableVersions;
  // COMPAT(0.4.0): absent from its hosts, which read up to format 4.
  /** The newest record format that it reads. */
  readonly format?: number;
  /** In a shard group, the release of its kind that the host runs. */
  readonly release?: string;
  readonly moves?: ShardMoves;
}

export const RECORD_FORMAT = 5;

/** Whether all running processes read {@link RECORD_FORMAT}. Undefined while that is not known. */
export type ReadsFormat = boolean | undefined;
