// What the servers say of a group of theirs that keeps a stream, and the request that has them elect its leader. Pure.
import { allowsVoteRequest } from './features.ts';

/** A leader sends what is written at once, and else something every second. */
const HEARD_MS = 400;

/** What a server says of itself as one of a group. */
export interface Member {
  readonly id: string;
  readonly state: string;
  readonly size: number;
  readonly quorum_needed: number;
  readonly term: number;
  /** Whom it takes for the leader; absent from when somebody stands for election in a later term. */
  readonly leader?: string;
  /** Of the others, when it has heard each the last time, such as `1.2s`. */
  readonly peers?: Readonly<Record<string, { readonly last_seen?: string }>>;
  /** Term and place of the last entry that it has; both 0 when it has none. */
  readonly pterm: number;
  readonly pindex: number;
  /** The server that sent this report. */
  readonly server?: { readonly ver?: string; readonly tags?: readonly string[] };
}

/** Of one group was asked. */
export function membersIn(answer: unknown): Member[] {
  const { data, server } = (answer ?? {}) as Pick<Member, 'server'> & {
    data?: Record<string, Record<string, Member>>;
  };
  return Object.values(data ?? {}).flatMap((groups) =>
    Object.values(groups).map((member) => ({ ...member, server })),
  );
}

/** The request reaches the whole group, so every member that reported must allow it. */
export function mayRequestVotes(members: readonly Member[]): boolean {
  return members.every(({ server }) => allowsVoteRequest(server?.ver, server?.tags));
}

/** Whether they could elect a leader. Too few tell nothing, neither that there is one nor that there is none. */
export function isQuorum([first, ...others]: readonly Member[]): boolean {
  return first !== undefined && others.length + 1 >= first.quorum_needed;
}

/** One that was elected in an earlier term has only not heard of his end yet. */
export function isLed(members: readonly Member[]): boolean {
  return isQuorum(members) && newestOf(members).some(({ state }) => state === 'LEADER');
}

/**
 * Whether they need one. Servers that have nothing yet are left to elect their first: they would give their votes to
 * whom they are asked for, and each would wait anew.
 */
export function isLeaderless(members: readonly Member[]): boolean {
  return isQuorum(members) && !isLed(members) && members.some(({ pindex }) => pindex > 0);
}

/**
 * Whether waiting is in vain: nobody has stood for election, or called for one, since their leader fell silent, or he
 * who stands knows less than so many others that too few will vote for him.
 */
export function isStuck(members: readonly Member[]): boolean {
  const isHopeless = (one: Member) =>
    members.filter((other) => !isAhead(other, one)).length < one.quorum_needed;
  return newestOf(members).some((one) => one.leader || (one.state === 'CANDIDATE' && isHopeless(one)));
}

/** Whether somebody hears from the leader, who is only slow to answer, then: a tenth of a second ago, say. */
export function isHeard(members: readonly Member[]): boolean {
  return members.some(({ leader = '', peers = {} }) => {
    const [, ago, unit] = /^([\d.]+)([nµm]s)$/.exec(peers[leader]?.last_seen ?? '') ?? [];
    return unit !== undefined && (unit !== 'ms' || Number(ago) < HEARD_MS);
  });
}

/** Those that have heard of the newest term. */
function newestOf(members: readonly Member[]): readonly Member[] {
  return members.filter(({ term }) => term === termOf(members));
}

function termOf(members: readonly Member[]): number {
  return Math.max(...members.map(({ term }) => term));
}

/**
 * A request for votes, as servers send it: the next term, the last entry's term and place, and the candidate. It is in
 * the name of the one that knows most and as if that one lacked its last entry: who knows as much stands for election
 * himself, and who knows less gives his vote and stands in nobody's way.
 *
 * The candidate has to be one of the group. A leader that hears of anybody else makes him a member, up to nats-server
 * 2.11.10 and in 2.12.0, and waits for his acknowledgements from then on.
 */
export function callTo(members: readonly Member[]): Uint8Array {
  const best = bestOf(members);
  const bytes = Buffer.alloc(32);
  bytes.writeBigUInt64LE(BigInt(termOf(members) + 1), 0);
  bytes.writeBigUInt64LE(BigInt(best.pterm), 8);
  bytes.writeBigUInt64LE(BigInt(best.pindex - 1), 16);
  bytes.write(best.id, 24, 'latin1');
  return bytes;
}

function bestOf(members: readonly Member[]): Member {
  return members.reduce((one, other) => (isAhead(other, one) ? other : one));
}

function isAhead(one: Member, other: Member): boolean {
  return one.pterm === other.pterm ? one.pindex > other.pindex : one.pterm > other.pterm;
}
