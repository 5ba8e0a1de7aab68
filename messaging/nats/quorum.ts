// Reads a stream's last sequence from a leader that a quorum still follows.
//
// A stream leader answers STREAM.INFO and STREAM.MSG.GET from its own copy, and one that is cut off keeps doing so for
// up to 20 s. Only an entry in the Raft log proves a quorum. So a replicated stream first gets a barrier: a request
// that the leader answers after committing it, and that changes nothing. It also works while the store is full.
import { TroupeError } from '../../schemas/errors.ts';
import type { Clock } from '../ports.ts';
import type { StreamApi, StreamInfo } from './stream-api.ts';

/** Allows for coarse timestamps. Well below the shortest election timeout. */
const TOLERANCE_MS = 100;
/** Above the interval of Raft's heartbeats. */
const ABSENT_MS = 1_500;
const NANOS_PER_MS = 1_000_000;

export interface QuorumOptions {
  readonly api: Pick<StreamApi, 'info' | 'barrier'>;
  readonly clock: Clock;
  readonly stream: string;
  readonly replicas: number;
  readonly canDelete: boolean;
}

export class Quorum {
  /** True if a replica was out of contact at the last round. It may be a former leader that still answers reads. */
  hasAbsentReplica = false;
  readonly #options: QuorumOptions;
  #replicas: number;
  #running: Promise<unknown> | undefined;
  #queued: Promise<number> | undefined;

  constructor(options: QuorumOptions) {
    this.#options = options;
    this.#replicas = options.replicas;
  }

  /** A stream with one replica cannot have a second leader. */
  get isReplicated(): boolean {
    return this.#replicas > 1;
  }

  /** Concurrent callers share a round, but never one that started before their call. */
  lastSequence(): Promise<number> {
    if (this.#queued) return this.#queued;
    if (!this.#running) return this.#start();
    this.#queued = this.#running.then(() => {
      this.#queued = undefined;
      return this.#start();
    });
    return this.#queued;
  }

  #start(): Promise<number> {
    const round = this.#confirm();
    const finish = () => {
      this.#running = undefined;
    };
    this.#running = round.then(finish, finish);
    return round;
  }

  async #confirm(): Promise<number> {
    const { api, clock, stream, canDelete } = this.#options;
    const startedAt = clock.monotonic();
    const hasBarrier = this.isReplicated;
    if (hasBarrier) await api.barrier(stream, canDelete);
    const info = await api.info(stream);
    this.#replicas = info.config.num_replicas;
    this.hasAbsentReplica = (info.cluster?.replicas ?? []).some(({ active = 0, current }) =>
      active > 0 ? active > ABSENT_MS * NANOS_PER_MS : !current,
    );
    if (!this.isReplicated) return info.state.last_seq;
    if (!hasBarrier) return this.#confirm();
    if (hasQuorumContact(info, clock.monotonic() - startedAt + TOLERANCE_MS)) return info.state.last_seq;
    throw new TroupeError('UNAVAILABLE', `stream ${stream}: its leader is not confirmed by a quorum`);
  }
}

/**
 * True if the leader has had contact with a quorum since the barrier. False for a deposed leader that still responds.
 */
function hasQuorumContact({ config, cluster }: StreamInfo, withinMs: number): boolean {
  // `active` is 0 for a replica that has never contacted the leader.
  const followers = (cluster?.replicas ?? []).filter(({ active = 0, current }) =>
    active > 0 ? active <= withinMs * NANOS_PER_MS : current,
  );
  return Boolean(cluster?.leader) && 2 * (followers.length + 1) > config.num_replicas;
}
