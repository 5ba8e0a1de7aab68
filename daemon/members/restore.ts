// Restores a backup into the running servers of all members. A mark in the member list makes each supervisor stop its
// host and agent meanwhile. If the restore is interrupted, the mark stays until it is run again.
import { retry } from '../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Backup } from '../store/backup-file.ts';
import { StoreAccounts } from '../store/inventory.ts';
import { type PrivateStore, withConnection } from '../store/maintenance.ts';
import {
  deleteIfUnused,
  infoIfExists,
  missingStreams,
  type RestoreOptions,
  replaceStreams,
  replacesUnused,
  verifyStreams,
} from '../store/restore-streams.ts';
import type { SavedStream } from '../store/saved-stream.ts';
import { loadSnapshot, refuseRunningHosts } from '../store/snapshot.ts';
import { type Membership, serverUrls } from './list.ts';
import { connectAdmin, credentialsFor, readList, unlessRefused, writeList } from './list-store.ts';

const ELECTION_MS = 30_000;
const HOSTS_MS = 60_000;
const LOAD_ATTEMPTS = 5;
const LOAD_PAUSE_MS = 3_000;

/**
 * Returns the restored streams.
 * Errors: before any change, `SETUP` while a member is joining or for a stream that cannot be restored, and `CONFLICT`
 * while another host runs; those of the store.
 */
export async function restoreMembers(
  store: PrivateStore & { readonly signal: AbortSignal },
  membership: Membership,
  snapshot: Backup,
  transfer: RestoreOptions = { ...store, warn: () => {} },
): Promise<readonly SavedStream[]> {
  const { directory, cluster, clock, signal } = store;
  const urls = serverUrls(membership);
  /** Resolves to the earlier mark. */
  const mark = (restoring: true | undefined) =>
    retry(unlessRefused(clock, ELECTION_MS), undefined, async () => {
      await using admin = await connectAdmin(store, urls);
      const stored = await readList(admin, cluster);
      if (!stored)
        throw new TroupeError('UNAVAILABLE', 'the servers have no member list: see "troupe member list"');
      const { list, revision } = stored;
      const joining = restoring && list.members.find((member) => member.joining);
      if (joining)
        throw new TroupeError('SETUP', `member "${joining.name}" is joining: try again afterwards`);
      await writeList(admin, cluster, { list: { ...list, restoring }, revision });
      return list.restoring;
    });
  const servers = { url: urls.join(','), credentials: credentialsFor(directory, urls, 'admin') };
  let { records, streams = [] } = snapshot;
  await using accounts = new StoreAccounts(store, urls);
  const omitLiveStreams = async () => {
    if (!transfer.keepsLiveStreams || streams.length === 0) return;
    streams = await retry(unlessRefused(clock, ELECTION_MS), signal, async () => {
      const live = await accounts.inventory();
      return missingStreams(streams, live, await accounts.offlineStreams(live), transfer);
    });
  };
  await omitLiveStreams();
  if (streams.length > 0) await verifyStreams(store, streams, await accounts.inventory(), transfer);
  transfer.step?.update('stopping the hosts of all members');
  const wasInterrupted = await mark(true);
  try {
    await retry(unlessRefused(clock, HOSTS_MS), signal, () =>
      withConnection(store, servers, refuseRunningHosts),
    );
    if (transfer.beforeReplace)
      ({ records } = await transfer.beforeReplace(snapshot, Boolean(wasInterrupted)));
  } catch (cause) {
    if (!wasInterrupted) await mark(undefined);
    if (signal.aborted || !hasCode(cause, 'CONFLICT')) throw cause;
    const fix = 'stop the hosts that are not members, and upgrade members of earlier releases';
    throw new TroupeError('CONFLICT', `a host of cluster "${cluster}" is still running: ${fix}`, { cause });
  }
  try {
    // Publishers may have used an empty stream meanwhile, and can until it is deleted.
    if (transfer.keepsLiveStreams) await deleteUnusedStreams(store, accounts, streams);
    await omitLiveStreams();
    const aligned = await replaceStreams(
      accounts,
      { ...snapshot, records, streams },
      membership.list.members.length,
      transfer,
    );
    transfer.step?.update('restoring the records on all members');
    // A load starts by emptying the bucket, so it can be repeated after an election.
    await retry({ clock, delayMs: LOAD_PAUSE_MS, maxAttempts: LOAD_ATTEMPTS }, signal, () =>
      withConnection(store, servers, (access) => loadSnapshot(access, aligned)),
    );
  } catch (cause) {
    const text = `${(cause as Error).message}. The hosts stay stopped until a restore succeeds: run it again`;
    throw new TroupeError('UNAVAILABLE', text, { cause });
  }
  await mark(undefined);
  return streams;
}

async function deleteUnusedStreams(
  { clock, signal }: PrivateStore & { readonly signal: AbortSignal },
  accounts: StoreAccounts,
  streams: readonly SavedStream[],
): Promise<void> {
  for (const stream of streams)
    await retry(unlessRefused(clock, ELECTION_MS), signal, async () => {
      const admin = await accounts.admin(stream.account);
      const live = await infoIfExists(admin, stream.name);
      if (live && replacesUnused(stream, live)) await deleteIfUnused(admin, live);
    });
}
