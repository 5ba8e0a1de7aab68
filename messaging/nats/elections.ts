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

/** Documented monitoring: what each server knows of the groups that it is in. */
const ASK_GROUPS = '$SYS.REQ.SERVER.PING.RAFTZ';
const ASK_USER = '$SYS.REQ.USER.INFO';
const votesOf = (group: string) => `$NRG.V.${group}`;

/** By whom streams and consumers are made: all servers are one group for that. */
export const ASSIGNERS = '_meta_';

/** An answer that takes longer makes one ask after the leader. */
const LATE_MS = 400;
/** Who is there says so within so long, also on a busy machine. */
const ANSWER_MS = 300;
/** To prove who one is may take longer; the next look has the connection then. */
const CONNECT_MS = 1_500;
/** An election takes 0.8 s at most when nobody is in another's way. */
const ELECTION_MS = 850;
/** A leader that is heard, but does not answer, is looked at so often more. */
const HEARD_MOST = 2;
const LOOK_EACH_MS = 200;
/** After that it is not looked again so soon, unless the server is another one. */
const REST_MS = 800;
/** So many calls for a leader of one stream may follow each other closely, and then one in so long. */
const CLOSE_CALLS = 5;
const CALL_EACH_MS = 20_000;

export class Elections {
  readonly #link: Link;
  readonly #options: NatsOptions;
  /** Of the streams that were opened here. Empty where nothing can be done for them. */
  readonly #groups = new Map<string, string>();
  /** Streams whose leader is looked for. */
  readonly #busy = new Set<string>();
  /** When a stream may be looked at next. */
  readonly #rests = new Map<string, number>();
  readonly #calls = new Map<string, number>();
  /** A connection to each server by itself, shared by all that look meanwhile: to prove who one is takes its time. */
  readonly #reached: SharedConnections<Link>;
  #account: Promise<string | undefined> | undefined;

  constructor(link: Link, options: NatsOptions) {
    this.#link = link;
    this.#options = options;
    const own = { name: `${options.name} (elections)`, connectTimeoutMs: CONNECT_MS, trace: silentTrace };
    this.#reached = new SharedConnections((servers) => openLink({ ...asSystem(options), ...own, servers }));
    // The server that was lost may have led any of them.
    link.onStatus((status) => {
      if (status !== 'connected') return;
      this.#rests.clear();
      for (const stream of this.#groups.keys()) this.#seeTo(stream);
    });
  }

  /** By which name its servers know the group that keeps the stream. */
  learn(stream: string, { cluster }: StreamInfo): void {
    if (!cluster?.raft_group || this.#options.system === undefined) return;
    if (!featuresOf(this.#link.serverVersion).elections) return;
    this.#groups.set(stream, cluster.raft_group).set(ASSIGNERS, ASSIGNERS);
    this.#account ??= this.#askAccount();
  }

  /** As `ask`; while that takes long, or when it fails for want of a leader, one is seen to. */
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
    // A connection that ends meanwhile is none of the asker's business.
    const over = () => {
      this.#busy.delete(stream);
      this.#rests.set(stream, clock.monotonic() + REST_MS);
      if (this.#busy.size === 0) this.#reached.close();
    };
    this.#elect(stream).then(over, over);
  }

  /**
   * Calls elections until the stream has a leader, or nobody knows. One that others have called is given its time: who
   * calls meanwhile has them begin anew.
   */
  async #elect(stream: string): Promise<void> {
    const { clock, trace } = this.#link;
    /** When an election that is under way has had its time. */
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

  /** What is known of the stream's servers where most is known: each is asked, since one cut off answers for itself. */
  async #view(stream: string): Promise<View> {
    const places = placesOf(this.#link, this.#options);
    const views = await Promise.all(places.map((place) => this.#viewFrom(place, stream)));
    const best = views.reduce((one, other) => (isBetter(other, one) ? other : one));
    const own = views[places.indexOf(this.#link.connection.getServer())];
    if (own && isQuorum(best.members) && !isQuorum(own.members)) {
      // One that says nothing may only be slow.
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
    // Much may have happened while the one that is lost was waited for.
    const members = isLeaderless(before) ? await ask(({ length }) => length >= before.length) : before;
    const reply = link.newInbox();
    const call = () => link.connection.publish(votesOf(group), callTo(members), { reply });
    return { members, call };
  }

  /** Whose the streams are, as the servers know it. */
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

/** Of a stream's servers, through one of them. */
interface View {
  readonly members: readonly Member[];
  /** Has them elect a leader. */
  readonly call: () => void;
}

/** A leader that one sees is one, whoever does not see him. */
function isBetter({ members: one }: View, { members: other }: View): boolean {
  return isLed(one) === isLed(other) ? one.length > other.length : isLed(one);
}

/** Until when the calls so far count, with one more; undefined when there were too many of late. */
export function callsWith(until = 0, now: number): number | undefined {
  if (until > now + (CLOSE_CALLS - 1) * CALL_EACH_MS) return undefined;
  return Math.max(until, now) + CALL_EACH_MS;
}
