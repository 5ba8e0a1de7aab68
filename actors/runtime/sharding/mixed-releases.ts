// The releases of a user's kind that its replicas run, and the shards that have been moved to one of them.
//
// A move is part of the heartbeats of the host that asked for it, so all hosts compute the same owners. It ends with
// that host, or with the last host of its release.

import type { Clock } from '../../../messaging/ports.ts';
import type { HostHeartbeat, ShardMoves } from './heartbeat.ts';
import type { HostMembership } from './host-membership.ts';
import { preferredHost } from './owners.ts';

/** A shard stays this long after a move, so that the senders of what it was moved for can retry. */
const MIN_STAY_MS = 8_000;
const MAX_REMEMBERED = 16;

type Move = ShardMoves[number];

export class MixedReleases {
  /** The release of this host; undefined outside a shard group. */
  own: string | undefined;
  private readonly hosts: HostMembership;
  private readonly host: string;
  private readonly clock: Clock;
  private readonly asked = new Map<number, Move>();
  /** By shard, the move that counts, and the monotonic time at which this host first saw it. */
  private moves = new Map<number, { readonly move: Move; readonly seenAt: number }>();
  private readonly heardAt = new Map<string, number>();

  constructor(hosts: HostMembership, host: string, clock: Clock) {
    this.hosts = hosts;
    this.host = host;
    this.clock = clock;
  }

  /** The other releases that have a serving host. */
  get running(): string[] {
    const all = this.hosts.servingPeers().map(({ release }) => release);
    return [...new Set(all)].filter((one): one is string => typeof one === 'string' && one !== this.own);
  }

  /** False while {@link running} may still lack a release. */
  get isComplete(): boolean {
    return this.hosts.hasHeardAll;
  }

  get announcement(): Pick<HostHeartbeat, 'release' | 'moves'> {
    return { release: this.own, moves: this.asked.size > 0 ? Object.fromEntries(this.asked) : undefined };
  }

  /** The time since the release last had a serving host. */
  silentMs(release: string): number {
    return this.clock.monotonic() - (this.heardAt.get(release) ?? -Infinity);
  }

  /** Asks that a host of that release takes the shard. */
  move(shard: number, release: string): void {
    this.refresh();
    const last = this.moves.get(shard);
    if (last && (last.move[1] === release || this.clock.monotonic() - last.seenAt < MIN_STAY_MS)) return;
    this.asked.set(shard, [(last?.move[0] ?? 0) + 1, release]);
    this.hosts.announce();
  }

  /** True if a message waits for the shard to reach another release. */
  needsOther(shard: number): boolean {
    return (this.moves.get(shard)?.move[1] ?? this.own) !== this.own;
  }

  /** The desired owner of each moved shard, among `hosts`. */
  owners(hosts: readonly string[]): ReadonlyMap<number, string | undefined> | undefined {
    if (this.own === undefined) return undefined;
    const peers = this.refresh();
    const releases = new Map([
      [this.host, this.own],
      ...peers.map(({ host, release }) => [host, release] as const),
    ]);
    const hostsOf = (release: string) => hosts.filter((host) => releases.get(host) === release);
    return new Map(
      [...this.moves].map(([shard, { move }]) => [shard, preferredHost(shard, hostsOf(move[1]))]),
    );
  }

  private refresh(): HostHeartbeat[] {
    const { running, heardAt, asked } = this;
    const [peers, nowMs] = [this.hosts.servingPeers(), this.clock.monotonic()];
    for (const release of running) heardAt.set(release, nowMs);
    for (const release of heardAt.keys())
      if (heardAt.size > MAX_REMEMBERED && !running.includes(release)) heardAt.delete(release);
    for (const [shard, [, release]] of asked) if (!running.includes(release)) asked.delete(shard);
    const best = new Map(asked);
    for (const [key, move] of peers.flatMap(({ moves }) => Object.entries(moves ?? {}))) {
      const known = best.get(Number(key));
      if (!Array.isArray(move) || (move[1] !== this.own && !running.includes(move[1]!))) continue;
      if (!known || move[0]! > known[0] || (move[0] === known[0] && move[1]! > known[1]))
        best.set(Number(key), move as unknown as Move);
    }
    const seenAt = (shard: number, move: Move) => {
      const before = this.moves.get(shard);
      return before && String(before.move) === String(move) ? before.seenAt : nowMs;
    };
    this.moves = new Map([...best].map(([shard, move]) => [shard, { move, seenAt: seenAt(shard, move) }]));
    return peers;
  }
}
