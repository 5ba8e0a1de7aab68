// Shortens JetStream failover (decision 5). When a stream responds late, this queries its Raft group. If a quorum is
// reachable but has no leader, it sends a vote request that starts an election before the servers' own timeout. It
// also moves the connection away from a server that has lost its quorum. Both need a system account credential.
//
// The vote request is private to nats-server, so it goes only to servers that Troupe configured, in tested versions.
import { decode } from '../envelope.ts';
import type { Timer } from '../ports.ts';
import { silentTrace } from '../system/trace.ts';
import { askEach, placesOf } from './every-server.ts';
import { featuresOf } from './features.ts';
import type { Link } from './link.ts';
import { openLink } from './open-link.ts';
import { asSystem, type NatsOptions } from './options.ts';
import {
  callTo,
  isHeard,
  isLeaderless,
  isLed,
  isQuorum,
  isStuck,
  type Member,
  mayRequestVotes,
  membersIn,
} from './raft-group.ts';
import { isUnled } from './refusals.ts';
import { SharedConnections } from './shared-connections.ts';
import type { StreamInfo } from './stream-api.ts';

/** A documented monitoring endpoint: each server reports the state of its Raft groups. */
const ASK_GROUPS = '$SYS.REQ.SERVER.PING.RAFTZ';
const ASK_USER = '$SYS.REQ.USER.INFO';
const votesOf = (group: string) => `$NRG.V.${group}`;

/** The meta group, which contains all servers and creates streams and consumers. */
export const ASSIGNERS = '_meta_';

/** A response that takes longer than this triggers a leader check. */
const LATE_MS = 400;
/** A live server responds within this time, even on a busy machine. */
const ANSWER_MS = 300;
/** Authentication can take longer than a check waits. The next check then uses the connection. */
const CONNECT_MS = 1_500;
/** An election without competing candidates takes at most 0.8 s. */
const ELECTION_MS = 850;
/** How many more times to check a leader that still contacts its followers but does not respond. */
const HEARD_MOST = 2;
const LOOK_EACH_MS = 200;
/** The cooldown after a check. A reconnect resets it. */
const REST_MS = 800;
/** The rate limit for elections per stream: a burst of this many, and then one per interval. */
const CLOSE_CALLS = 5;
const CALL_EACH_MS = 20_000;

export class Elections {
  readonly #link: Link;
  readonly #options: NatsOptions;
  /** The Raft group of each stream opened here. Empty if elections cannot be triggered. */
  readonly #groups = new Map<string, string>();
  /** The streams with a leader check in progress. */
  readonly #busy = new Set<string>();
  /** The earliest time of the next check, by stream. */
  readonly #rests = new Map<string, number>();
  readonly #calls = new Map<string, number>();
  /** A direct connection to each server. Concurrent checks share them, because authentication is slow. */
  readonly #reached: SharedConnections<Link>;
  #account: Promise<string | undefined> | undefined;

  constructor(link: Link, options: NatsOptions) {
    this.#link = link;
    this.#options = options;
    const own = { name: `${options.name} (elections)`, connectTimeoutMs: CONNECT_MS, trace: silentTrace };
    this.#reached = new SharedConnections((servers) => openLink({ ...asSystem(options), ...own, servers }));
    // The lost server may have been the leader of any of these streams.
    link.onStatus((status) => {
      if (status !== 'connected') return;
      this.#rests.clear();
      for (const stream of this.#groups.keys()) this.#seeTo(stream);
    });
  }

  /** Records the name of the stream's Raft group. */
  learn(stream: string, { cluster }: StreamInfo): void {
    if (!cluster?.raft_group || this.#options.system === undefined) return;
    if (!featuresOf(this.#link.serverVersion).elections) return;
    this.#groups.set(stream, cluster.raft_group).set(ASSIGNERS, ASSIGNERS);
    this.#account ??= this.#askAccount();
  }

  /** Runs `request`, and starts a leader check if it is slow or fails because there is no leader. */
  async attend<T>(stream: string, ask: () => Promise<T>): Promise<T> {
    if (!this.#groups.has(stream)) return ask();
    let late: Timer;
    const wait = () => {
      late = this.#link.clock.after(LATE_MS, () => {
        this.#seeTo(stream);
        wait();
      });
    };
    wait();
    try {
      return await ask();
    } catch (error) {
      if (isUnled(error)) this.#seeTo(stream);
      throw error;
    } finally {
      late!.cancel();
    }
  }

  #seeTo(stream: string): void {
    const { clock, status } = this.#link;
    const isResting = clock.monotonic() < (this.#rests.get(stream) ?? 0);
    if (isResting || status === 'closed' || this.#busy.has(stream)) return;
    this.#busy.add(stream);
    // A failed check, such as on a closed connection, must not affect the request.
    const over = () => {
      this.#busy.delete(stream);
      this.#rests.set(stream, clock.monotonic() + REST_MS);
      if (this.#busy.size === 0) this.#reached.close();
    };
    this.#elect(stream).then(over, over);
  }

  /**
   * Triggers elections until the stream has a leader or its state is unknown. An election that another client started
   * gets time to finish, because a second vote request would restart it.
   */
  async #elect(stream: string): Promise<void> {
    const { clock, trace } = this.#link;
    /** When the election in progress should have finished. */
    let dueAt = 0;
    for (let heard = 0; this.#link.status !== 'closed'; ) {
      const { members, call } = await this.#view(stream);
      if (!isLeaderless(members) || !mayRequestVotes(members)) return;
      const now = clock.monotonic();
      if (isHeard(members)) {
        heard += 1;
        if (heard > HEARD_MOST) return;
        await clock.sleep(LOOK_EACH_MS);
      } else if (now < dueAt) {
        await clock.sleep(dueAt - now);
      } else {
        if (dueAt > 0 || isStuck(members)) {
          const calls = callsWith(this.#calls.get(stream), now);
          if (calls === undefined) return;
          trace.log('warn', 'requesting a NATS leader election', { stream });
          call();
          this.#calls.set(stream, calls);
        }
        dueAt = now + ELECTION_MS;
        await clock.sleep(ELECTION_MS - ANSWER_MS);
      }
    }
  }

  /**
   * Returns the most complete view of the stream's group. Queries through every server, because a partitioned server
   * reports only itself.
   */
  async #view(stream: string): Promise<View> {
    const places = placesOf(this.#link, this.#options);
    const views = await Promise.all(places.map((place) => this.#viewFrom(place, stream)));
    const best = views.reduce((one, other) => (isBetter(other, one) ? other : one));
    const own = views[places.indexOf(this.#link.connection.getServer())];
    if (own && isQuorum(best.members) && !isQuorum(own.members)) {
      // A server that does not respond may only be slow.
      this.#link.leaveLonely(own.members.length > 0);
    }
    return best;
  }

  async #viewFrom(place: string, stream: string): Promise<View> {
    const link = await Promise.race([this.#reached.get(place), this.#link.clock.sleep(ANSWER_MS)]);
    if (link?.status !== 'connected') return { members: [], call: () => {} };
    const group = this.#groups.get(stream)!;
    const account = stream === ASSIGNERS ? undefined : await this.#account;
    const body = JSON.stringify({ account, group });
    const ask = async (isEnough: (members: readonly Member[]) => boolean) => {
      const members: Member[] = [];
      await askEach(link, { subject: ASK_GROUPS, body, withinMs: ANSWER_MS }, (answer) => {
        members.push(...membersIn(answer));
        return isEnough(members);
      });
      return members;
    };
    const before = await ask((members) => isLed(members) || members.length === members[0]?.size);
    // Query again, because the state may have changed while waiting for the lost server.
    const members = isLeaderless(before) ? await ask(({ length }) => length >= before.length) : before;
    const reply = link.newInbox();
    const call = () => link.connection.publish(votesOf(group), callTo(members), { reply });
    return { members, call };
  }

  /** Queries the name of the account that owns the streams. */
  async #askAccount(): Promise<string | undefined> {
    try {
      const { data } = await this.#link.request(ASK_USER, new Uint8Array(0), undefined, ANSWER_MS);
      return (decode(data) as { data?: { account?: string } }).data?.account;
    } catch {
      this.#account = undefined;
      return undefined;
    }
  }
}

/** The state of a stream's Raft group, as seen through one server. */
interface View {
  readonly members: readonly Member[];
  /** Sends the vote request that starts an election. */
  readonly call: () => void;
}

/** Prefers a view that shows a leader, and otherwise the view with more members. */
function isBetter({ members: one }: View, { members: other }: View): boolean {
  return isLed(one) === isLed(other) ? one.length > other.length : isLed(one);
}

/** Charges one election to the rate limit and returns its new expiry time. Undefined if the limit is exceeded. */
export function callsWith(until = 0, now: number): number | undefined {
  if (until > now + (CLOSE_CALLS - 1) * CALL_EACH_MS) return undefined;
  return Math.max(until, now) + CALL_EACH_MS;
}
