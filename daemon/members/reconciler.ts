// Follows the member list for a supervisor: keeps this computer's copy current, completes or cancels a join, and
// removes the Raft peers of removed members.
import type { NatsAdmin } from '../../messaging/nats/admin.ts';
import { newUser, userJwt } from '../../messaging/nats/trust.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { fetchServerInfo, hostPort, readSeeds } from '../nats-server/index.ts';
import { compareReplicas } from '../store/comparison.ts';
import { StoreAccounts, type StoredStream } from '../store/inventory.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import {
  type ClusterMember,
  JOIN_FAILED,
  type Membership,
  otherMembers,
  ownEntry,
  ownRemoval,
  replicasFor,
  urlOf,
  withJoinDelay,
  withJoinFinished,
  withRemoved,
  writeMembership,
} from './list.ts';
import { connectAdmin, readList, type StoredList, writeList } from './list-store.ts';
import { followsCluster, raiseReplicas, stalePeers } from './replication.ts';
import { checkedStreams } from './stopped-replica.ts';

/** A join is cancelled if the new member's server does not respond for this long. */
const UNREACHABLE_MS = 45_000;
/** How often the peers are compared with an unchanged list, because a removed server can come back. */
const PEER_CHECK_MS = 30_000;
/** How often a member that cannot read the list asks the others whether it was removed. */
const REMOVAL_CHECK_MS = 10_000;
/** The cause of a delayed join is written after this time, and at most this often. */
const DELAY_REPORT_MS = 5_000;

export class MemberReconciler implements AsyncDisposable {
  readonly #store: PrivateStore;
  #admin: NatsAdmin | undefined;
  #unreachable: { readonly server: string; readonly since: number } | undefined;
  #peersChecked = { revision: 0, atMs: 0 };
  #removalCheckAtMs: number | undefined;
  #delay: { readonly server: string; readonly atMs: number; readonly reported?: string } | undefined;

  constructor(store: PrivateStore) {
    this.#store = store;
  }

  /** The next call connects again. */
  async [Symbol.asyncDispose](): Promise<void> {
    const admin = this.#admin;
    this.#admin = undefined;
    await admin?.[Symbol.asyncDispose]();
  }

  /** Reads the list, and saves it if it is newer. A stale leader can return an older one. */
  async refresh(membership: Membership): Promise<Membership> {
    const stored = await this.#readList(membership);
    if (!stored || stored.revision <= membership.revision) return membership;
    const updated = { ...membership, ...stored };
    if (!ownEntry(updated) && !ownRemoval(updated)) return membership;
    await writeMembership(this.#store.directory, updated);
    return updated;
  }

  /** Does one round. Resolves to true if the standalone store must be replicated now. */
  async reconcile(membership: Membership): Promise<boolean> {
    try {
      return await this.#reconcile(membership);
    } catch (error) {
      // The next round repeats a report that fails.
      await this.#reportDelay(membership, error as Error).catch(() => {});
      throw error;
    }
  }

  /** The joining member reads the cause in the list. A member writes only when its own cause changes. */
  async #reportDelay(membership: Membership, { message }: Error): Promise<void> {
    const { list, revision } = membership;
    const { server } = list.members.find((member) => member.joining) ?? {};
    if (server === undefined) return;
    const atMs = this.#store.clock.monotonic();
    if (this.#delay?.server !== server) this.#delay = { server, atMs };
    if (message === this.#delay.reported || atMs - this.#delay.atMs < DELAY_REPORT_MS) return;
    const delayed = { list: withJoinDelay(list, message), revision };
    await writeList(await this.#connect(membership), this.#store.cluster, delayed);
    this.#delay = { server, atMs, reported: message };
  }

  async #reconcile(membership: Membership): Promise<boolean> {
    const { list, revision, replicated } = membership;
    // Until the first member has finished growing, the list that a joining member reads may be discarded.
    if (ownEntry(membership)?.joining) return false;
    if (replicated) await this.#removeStalePeers(membership);
    const joining = list.members.find((member) => member.joining);
    if (!joining || !(await this.#isReachable(joining, membership))) return false;
    if (!replicated) return true;
    const admin = await this.#connect(membership);
    await using accounts = new StoreAccounts(this.#store, [urlOf(ownEntry(membership)!)]);
    // With more members than replicas, the new one receives no stream, and a member that is down must not block it.
    if (list.members.length <= replicasFor(list)) {
      const follows = (stream: StoredStream) => followsCluster(this.#store, accounts, stream);
      const [pending] = await raiseReplicas(this.#store, accounts, replicasFor(list), follows);
      if (pending) throw new TroupeError('UNAVAILABLE', `${pending} is not replicated yet`);
      await this.#checkReplicasOf(joining, admin);
    }
    await writeList(admin, this.#store.cluster, { list: withJoinFinished(list), revision });
    return false;
  }

  async cancelJoin(membership: Membership, reason: string): Promise<void> {
    const { list, revision } = membership;
    const joining = list.members.filter((member) => member.joining).map(({ server }) => server);
    const cancelled = withRemoved(list, joining, `${JOIN_FAILED}: ${reason}`);
    await writeList(await this.#connect(membership), this.#store.cluster, { list: cancelled, revision });
  }

  /** NATS calls a replica current once it has the Raft log, even if it could not copy the stream. */
  async #checkReplicasOf({ name, server }: ClusterMember, admin: NatsAdmin): Promise<void> {
    for (const stream of checkedStreams(this.#store.cluster)) {
      const { verdicts } = await compareReplicas({ admin, clock: this.#store.clock }, stream);
      const { state = 'behind' } = verdicts.find((verdict) => verdict.server === server) ?? {};
      if (state !== 'intact')
        throw new TroupeError(
          'UNAVAILABLE',
          `the replica of stream ${stream} on member "${name}" is ${state}`,
        );
    }
  }

  /**
   * Only the other members have the list during a delayed or cancelled join, when this member's server has no quorum,
   * and after a removal that has revoked this member's credential.
   */
  async #readList(membership: Membership): Promise<StoredList | undefined> {
    try {
      const stored = await readList(await this.#connect(membership), this.#store.cluster);
      this.#removalCheckAtMs = undefined;
      return stored;
    } catch (error) {
      const now = this.#store.clock.monotonic();
      this.#removalCheckAtMs ??= now + REMOVAL_CHECK_MS;
      if (!ownEntry(membership)?.joining && now < this.#removalCheckAtMs) throw error;
      this.#removalCheckAtMs = undefined;
      const lists = await listsOfOthers(this.#store, membership);
      const isDelayed = (other: Membership) =>
        other.revision > membership.revision && ownEntry(other)?.joining && ownEntry(other)?.joinDelay;
      const found = lists.find(ownRemoval) ?? lists.find(isDelayed);
      if (found) return found;
      throw error;
    }
  }

  async #connect(membership: Membership): Promise<NatsAdmin> {
    this.#admin ??= await connectAdmin(this.#store, [urlOf(ownEntry(membership)!)]);
    return this.#admin;
  }

  async #isReachable({ server, address, port }: ClusterMember, membership: Membership): Promise<boolean> {
    const now = this.#store.clock.monotonic();
    if (await fetchServerInfo(address, port)) {
      this.#unreachable = undefined;
      return true;
    }
    if (this.#unreachable?.server !== server) this.#unreachable = { server, since: now };
    if (now - this.#unreachable.since >= UNREACHABLE_MS)
      await this.cancelJoin(
        membership,
        `member "${ownEntry(membership)!.name}" cannot reach ${hostPort(address, port)}`,
      );
    return false;
  }

  async #removeStalePeers(membership: Membership): Promise<void> {
    const { list, revision } = membership;
    const atMs = this.#store.clock.monotonic();
    const isChecked =
      revision === this.#peersChecked.revision && atMs - this.#peersChecked.atMs < PEER_CHECK_MS;
    if (list.removed.length === 0 || isChecked) return;
    await using system = await connectAdmin(this.#store, [urlOf(ownEntry(membership)!)], 'system');
    const peers = stalePeers(await system.servers(), list);
    if (peers?.length === 0) this.#peersChecked = { revision, atMs };
    else if (peers) await system.removePeer(peers[0]!);
  }
}

/** Saves the list if this member was removed while it was down. Its server must then not start. */
export async function learnOfRemoval(store: PrivateStore, membership: Membership): Promise<void> {
  const found = (await listsOfOthers(store, membership)).find(ownRemoval);
  if (found) await writeMembership(store.directory, found);
}

/** Asks each other member for its list. It signs a new user, because a removal revokes the stored credentials. */
async function listsOfOthers(store: PrivateStore, membership: Membership): Promise<Membership[]> {
  const { publicKey, seed } = newUser();
  const jwt = await userJwt(readSeeds(store.directory)!, {
    name: 'member',
    publicKey,
    permissions: undefined,
  });
  const lists = await Promise.allSettled(
    otherMembers(membership).map(async (member) => {
      await using admin = await connectAdmin(store, [urlOf(member)], { jwt, seed });
      return await readList(admin, store.cluster);
    }),
  );
  return lists.flatMap((result) =>
    result.status === 'fulfilled' && result.value ? [{ ...membership, ...result.value }] : [],
  );
}
