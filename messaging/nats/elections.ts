// Shortens JetStream failover (decision 5). When a stream responds late, this queries its Raft group. If a quorum is
// reachable but has no leader, it sends a vote request that starts an election before the servers' own timeout. It
// also moves the connection away from a server that has lost its quorum. Both need a system account credential.
//
// The vote request is private to nats-server, so it goes only to servers that Troupe configured, in tested versions.
import { decode } from '../envelope.ts';
import type { Timer } from '../ports.ts';
import { silentTrace } from '../system/trace.ts';
import { featuresOf } from './features.ts';
import { isNoLeaderError } from './jetstream-errors.ts';
import type { Link } from './link.ts';
import { openLink } from './open-link.ts';
import { asSystem, type NatsOptions } from './options.ts';
import {
  encodeVoteRequest,
  hasRaftLeader,
  isLeaderActive,
  isQuorum,
  isStuck,
  mayRequestVotes,
  needsElection,
  parseRaftMembers,
  type RaftMember,
} from './raft-group.ts';
import { knownServerAddresses, requestFromAll } from './scatter-gather.ts';
import { SharedConnections } from './shared-connections.ts';
import type { StreamInfo } from './stream-api.ts';

/** A documented monitoring endpoint: each server reports the state of its Raft groups. */
const RAFTZ_SUBJECT = '$SYS.REQ.SERVER.PING.RAFTZ';
const USER_INFO_SUBJECT = '$SYS.REQ.USER.INFO';
const voteSubject = (group: string) => `$NRG.V.${group}`;

/** The meta group, which contains all servers and creates streams and consumers. */
export const META_GROUP = '_meta_';

/** A response that takes longer than this triggers a leader check. */
const SLOW_RESPONSE_MS = 400;
/** A live server responds within this time, even on a busy machine. */
const REPLY_TIMEOUT_MS = 300;
/** Authentication can take longer than a check waits. The next check then uses the connection. */
const CONNECT_MS = 1_500;
/** An election without competing candidates takes at most 0.8 s. */
const ELECTION_MS = 850;
/** How many more times to check a leader that still contacts its followers but does not respond. */
const MAX_RECHECKS = 2;
const RECHECK_INTERVAL_MS = 200;
/** The cooldown after a check. A reconnect resets it. */
const COOLDOWN_MS = 800;
/** The rate limit for elections per stream: a burst of this many, and then one per interval. */
const ELECTION_BURST = 5;
const ELECTION_INTERVAL_MS = 20_000;

export class Elections {
  readonly #link: Link;
  readonly #options: NatsOptions;
  /** The Raft group of each stream opened here. Empty if elections cannot be triggered. */
  readonly #groups = new Map<string, string>();
  /** The streams with a leader check in progress. */
  readonly #checking = new Set<string>();
  /** The earliest time of the next check, by stream. */
  readonly #nextCheckAt = new Map<string, number>();
  readonly #rateLimits = new Map<string, number>();
  /** A direct connection to each server. Concurrent checks share them, because authentication is slow. */
  readonly #connections: SharedConnections<Link>;
  #account: Promise<string | undefined> | undefined;

  constructor(link: Link, options: NatsOptions) {
    this.#link = link;
    this.#options = options;
    const own = { name: `${options.name} (elections)`, connectTimeoutMs: CONNECT_MS, trace: silentTrace };
    this.#connections = new SharedConnections((servers) =>
      openLink({ ...asSystem(options), ...own, servers }),
    );
    // The lost server may have been the leader of any of these streams.
    link.onStatus((status) => {
      if (status !== 'connected') return;
      this.#nextCheckAt.clear();
      for (const stream of this.#groups.keys()) this.#checkLeader(stream);
    });
  }

  /** Records the name of the stream's Raft group. */
  registerStream(stream: string, { cluster }: StreamInfo): void {
    if (!cluster?.raft_group || this.#options.system === undefined) return;
    if (!featuresOf(this.#link.serverVersion).elections) return;
    this.#groups.set(stream, cluster.raft_group).set(META_GROUP, META_GROUP);
    this.#account ??= this.#fetchAccount();
  }

  /** Runs `request`, and starts a leader check if it is slow or fails because there is no leader. */
  async withLeaderCheck<T>(stream: string, request: () => Promise<T>): Promise<T> {
    if (!this.#groups.has(stream)) return request();
    let slowTimer: Timer;
    const wait = () => {
      slowTimer = this.#link.clock.after(SLOW_RESPONSE_MS, () => {
        this.#checkLeader(stream);
        wait();
      });
    };
    wait();
    try {
      return await request();
    } catch (error) {
      if (isNoLeaderError(error)) this.#checkLeader(stream);
      throw error;
    } finally {
      slowTimer!.cancel();
    }
  }

  #checkLeader(stream: string): void {
    const { clock, status } = this.#link;
    const isCoolingDown = clock.monotonic() < (this.#nextCheckAt.get(stream) ?? 0);
    if (isCoolingDown || status === 'closed' || this.#checking.has(stream)) return;
    this.#checking.add(stream);
    // A failed check, such as on a closed connection, must not affect the request.
    const finish = () => {
      this.#checking.delete(stream);
      this.#nextCheckAt.set(stream, clock.monotonic() + COOLDOWN_MS);
      if (this.#checking.size === 0) this.#connections.close();
    };
    this.#elect(stream).then(finish, finish);
  }

  /**
   * Triggers elections until the stream has a leader or its state is unknown. An election that another client started
   * gets time to finish, because a second vote request would restart it.
   */
  async #elect(stream: string): Promise<void> {
    const { clock, trace } = this.#link;
    /** When the election in progress should have finished. */
    let dueAt = 0;
    for (let rechecks = 0; this.#link.status !== 'closed'; ) {
      const { members, requestVotes } = await this.#view(stream);
      if (!needsElection(members) || !mayRequestVotes(members)) return;
      const now = clock.monotonic();
      if (isLeaderActive(members)) {
        rechecks += 1;
        if (rechecks > MAX_RECHECKS) return;
        await clock.sleep(RECHECK_INTERVAL_MS);
      } else if (now < dueAt) {
        await clock.sleep(dueAt - now);
      } else {
        if (dueAt > 0 || isStuck(members)) {
          const limitedUntil = chargeElection(this.#rateLimits.get(stream), now);
          if (limitedUntil === undefined) return;
          trace.log('warn', 'requesting a NATS leader election', { stream });
          requestVotes();
          this.#rateLimits.set(stream, limitedUntil);
        }
        dueAt = now + ELECTION_MS;
        await clock.sleep(ELECTION_MS - REPLY_TIMEOUT_MS);
      }
    }
  }

  /**
   * Returns the most complete view of the stream's group. Queries through every server, because a partitioned server
   * reports only itself.
   */
  async #view(stream: string): Promise<GroupView> {
    const addresses = knownServerAddresses(this.#link, this.#options);
    const views = await Promise.all(addresses.map((address) => this.#viewFrom(address, stream)));
    const best = views.reduce((one, other) => (isBetter(other, one) ? other : one));
    const own = views[addresses.indexOf(this.#link.connection.getServer())];
    if (own && isQuorum(best.members) && !isQuorum(own.members)) {
      // A server that does not respond may only be slow.
      this.#link.leaveIsolatedServer(own.members.length > 0);
    }
    return best;
  }

  async #viewFrom(address: string, stream: string): Promise<GroupView> {
    const link = await Promise.race([
      this.#connections.get(address),
      this.#link.clock.sleep(REPLY_TIMEOUT_MS),
    ]);
    if (link?.status !== 'connected') return { members: [], requestVotes: () => {} };
    const group = this.#groups.get(stream)!;
    const account = stream === META_GROUP ? undefined : await this.#account;
    const body = JSON.stringify({ account, group });
    const request = async (isEnough: (members: readonly RaftMember[]) => boolean) => {
      const members: RaftMember[] = [];
      await requestFromAll(link, { subject: RAFTZ_SUBJECT, body, withinMs: REPLY_TIMEOUT_MS }, (response) => {
        members.push(...parseRaftMembers(response));
        return isEnough(members);
      });
      return members;
    };
    const before = await request((members) => hasRaftLeader(members) || members.length === members[0]?.size);
    // Query again, because the state may have changed while waiting for the lost server.
    const members = needsElection(before) ? await request(({ length }) => length >= before.length) : before;
    const reply = link.newInbox();
    const requestVotes = () =>
      link.connection.publish(voteSubject(group), encodeVoteRequest(members), { reply });
    return { members, requestVotes };
  }

  /** Queries the name of the account that owns the streams. */
  async #fetchAccount(): Promise<string | undefined> {
    try {
      const { data } = await this.#link.request(
        USER_INFO_SUBJECT,
        new Uint8Array(0),
        undefined,
        REPLY_TIMEOUT_MS,
      );
      return (decode(data) as { data?: { account?: string } }).data?.account;
    } catch {
      this.#account = undefined;
      return undefined;
    }
  }
}

/** The state of a stream's Raft group, as seen through one server. */
interface GroupView {
  readonly members: readonly RaftMember[];
  /** Sends the vote request that starts an election. */
  readonly requestVotes: () => void;
}

/** Prefers a view that shows a leader, and otherwise the view with more members. */
function isBetter({ members: one }: GroupView, { members: other }: GroupView): boolean {
  return hasRaftLeader(one) === hasRaftLeader(other) ? one.length > other.length : hasRaftLeader(one);
}

/** Charges one election to the rate limit and returns its new expiry time. Undefined if the limit is exceeded. */
export function chargeElection(until = 0, now: number): number | undefined {
  if (until > now + (ELECTION_BURST - 1) * ELECTION_INTERVAL_MS) return undefined;
  return Math.max(until, now) + ELECTION_INTERVAL_MS;
}
