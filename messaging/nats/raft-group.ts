// Pure functions that interpret the servers' reports on a stream's Raft group, and build the vote request that starts
// an election.
import { allowsVoteRequest } from './features.ts';

/** A leader replicates writes immediately, and otherwise sends a heartbeat every second. */
const RECENT_CONTACT_MS = 400;

/** A server's report on its own state in a Raft group. */
export interface RaftMember {
  readonly id: string;
  readonly state: string;
  readonly size: number;
  readonly quorum_needed: number;
  readonly term: number;
  /** The leader that it follows. Absent once a candidate has started an election in a later term. */
  readonly leader?: string;
  /** The time since it last had contact with each peer, such as `1.2s`. */
  readonly peers?: Readonly<Record<string, { readonly last_seen?: string }>>;
  /** The term and index of its last log entry. Both are 0 if its log is empty. */
  readonly pterm: number;
  readonly pindex: number;
  /** The server that sent this report. */
  readonly server?: { readonly ver?: string; readonly tags?: readonly string[] };
}

/** Extracts the members from a RAFTZ reply for a single group. */
export function parseRaftMembers(reply: unknown): RaftMember[] {
  const { data, server } = (reply ?? {}) as Pick<RaftMember, 'server'> & {
    data?: Record<string, Record<string, RaftMember>>;
  };
  return Object.values(data ?? {}).flatMap((groups) =>
    Object.values(groups).map((member) => ({ ...member, server })),
  );
}

/** The request reaches the whole group, so every member that reported must allow it. */
export function mayRequestVotes(members: readonly RaftMember[]): boolean {
  return members.every(({ server }) => allowsVoteRequest(server?.ver, server?.tags));
}

/** Whether enough members reported to elect a leader. With fewer, it is unknown whether there is a leader. */
export function isQuorum([first, ...others]: readonly RaftMember[]): boolean {
  return first !== undefined && others.length + 1 >= first.quorum_needed;
}

/**
 * Whether the group has a leader in the newest term. A leader of an earlier term has been deposed without knowing it.
 */
export function hasRaftLeader(members: readonly RaftMember[]): boolean {
  return isQuorum(members) && inNewestTerm(members).some(({ state }) => state === 'LEADER');
}

/**
 * Whether the group needs an election. A group with empty logs is left to elect its first leader: its members would
 * vote for the requested candidate, and each would restart its election timeout.
 */
export function needsElection(members: readonly RaftMember[]): boolean {
  return isQuorum(members) && !hasRaftLeader(members) && members.some(({ pindex }) => pindex > 0);
}

/**
 * Whether waiting will not help: either no election has started since the leader went silent, or the candidate's log is
 * too far behind to win a quorum.
 */
export function isStuck(members: readonly RaftMember[]): boolean {
  const cannotWin = (one: RaftMember) =>
    members.filter((other) => !isAhead(other, one)).length < one.quorum_needed;
  return inNewestTerm(members).some((one) => one.leader || (one.state === 'CANDIDATE' && cannotWin(one)));
}

/**
 * Whether a follower had contact with the leader very recently, which means that the leader is only slow to respond.
 */
export function isLeaderActive(members: readonly RaftMember[]): boolean {
  return members.some(({ leader = '', peers = {} }) => {
    const [, ago, unit] = /^([\d.]+)([nµm]s)$/.exec(peers[leader]?.last_seen ?? '') ?? [];
    return unit !== undefined && (unit !== 'ms' || Number(ago) < RECENT_CONTACT_MS);
  });
}

/** The members that are in the newest term. */
function inNewestTerm(members: readonly RaftMember[]): readonly RaftMember[] {
  return members.filter(({ term }) => term === newestTerm(members));
}

function newestTerm(members: readonly RaftMember[]): number {
  return Math.max(...members.map(({ term }) => term));
}

/**
 * Builds a vote request in the servers' wire format: the next term, the term and index of the last entry, and the
 * candidate. It names the most up-to-date member, but omits that member's last entry. Members that are equally up to
 * date then stand for election themselves, and members that are behind grant their vote and do not compete.
 *
 * The candidate must be a member of the group. Up to nats-server 2.11.10 and in 2.12.0, a leader adds an unknown
 * candidate as a member and then waits for its acknowledgements.
 */
export function encodeVoteRequest(members: readonly RaftMember[]): Uint8Array {
  const best = mostUpToDate(members);
  const bytes = Buffer.alloc(32);
  bytes.writeBigUInt64LE(BigInt(newestTerm(members) + 1), 0);
  bytes.writeBigUInt64LE(BigInt(best.pterm), 8);
  bytes.writeBigUInt64LE(BigInt(best.pindex - 1), 16);
  bytes.write(best.id, 24, 'latin1');
  return bytes;
}

function mostUpToDate(members: readonly RaftMember[]): RaftMember {
  return members.reduce((one, other) => (isAhead(other, one) ? other : one));
}

function isAhead(one: RaftMember, other: RaftMember): boolean {
  return one.pterm === other.pterm ? one.pindex > other.pindex : one.pterm > other.pterm;
}
