// What a host publishes about itself every second.

import { decode } from '../../../messaging/envelope.ts';
import type { Message } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { RELEASE } from '../../../schemas/version.ts';
import type { ReadableVersions } from '../store/record/versions.ts';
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
  /** The shards that it holds. */
  readonly holds: readonly number[];
  /** @internal Only a replica without a cluster has one (replica-mail.ts). */
  readonly address?: string;
  /** The number of its release of Troupe. Read it with {@link releaseOf}. */
  readonly troupe?: number;
  /** Set if it was not sent by `host`, but to make that process stop (peer-releases.ts). */
  readonly isRefusal?: true;
  /** From a host that does not follow every kind: the newest record versions that it knows to be stored. */
  readonly stored?: ReadableVersions;
  /** In a shard group, the release of its kind that the host runs. */
  readonly release?: string;
  readonly moves?: ShardMoves;
}

/** The release in a heartbeat, or in a reply to a service. It is 5 for 0.5.0 and earlier, which send no number. */
export function releaseOf({ troupe }: { readonly troupe?: number }): number {
  return typeof troupe === 'number' ? troupe : 5;
}

const REFUSAL = 'refusal';
/** From this release on, a process ignores a heartbeat with the incarnation {@link REFUSAL}. */
const IGNORES_PLAIN_REFUSAL = 8;

/** The incarnation of a heartbeat that tells its `host`, which runs `release`, to stop. */
export const refusalOf = (release: number): string =>
  release < IGNORES_PLAIN_REFUSAL ? REFUSAL : `${REFUSAL}-${release}`;

const refusesOtherRelease = ({ incarnation }: HostHeartbeat): boolean =>
  String(incarnation).startsWith(REFUSAL) && incarnation !== refusalOf(RELEASE);

/** Any client can publish on the subject, so a heartbeat counts only if it is valid and on its own host's subject. */
export function heartbeatIn({ subject, data }: Message, subjects: Subjects): HostHeartbeat | undefined {
  try {
    const beat = decode(data) as HostHeartbeat;
    const isBeat = typeof beat.host === 'string' && Number.isFinite(beat.number) && beat.reads;
    return isBeat && !refusesOtherRelease(beat) && subject === subjects.hostBeat(beat.host)
      ? beat
      : undefined;
  } catch {
    return undefined;
  }
}
