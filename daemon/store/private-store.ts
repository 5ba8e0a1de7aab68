// Operations on a private store while its server is stopped: the damage check, repair, restore, and enabling
// encryption. A repair or restore first saves the intended contents as a journal, so the next start completes one that
// was interrupted.
import { existsSync } from 'node:fs';
import { mkdir, readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { diskSpace } from '../../messaging/nats-server/disk-space.ts';
import { syncPath, syncTree } from '../../messaging/nats-server/durable-file.ts';
import { snapshotWithoutRevived } from '../../migrations/store/revived.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { isReplicated } from '../members/list.ts';
import { changeStore, startPrevious } from '../members/store-change.ts';
import {
  type EncryptionKey,
  previousStoreKey,
  readKeyFile,
  recordStoreKey,
  storeKey,
} from '../nats-server/encryption.ts';
import { serverPaths } from '../nats-server/index.ts';
import { checkCanOpen, isServing } from '../nats-server/nats-server.ts';
import { directoryFlag } from '../printed-command.ts';
import { isAlive } from '../supervision/roles.ts';
import { type Backup, readBackup, writeBackup } from './backup-file.ts';
import { encryptDefaultBackups } from './backup-schedule.ts';
import {
  type Checkpoint,
  checkpointOf,
  checkpointPath,
  readCheckpoint,
  writeCheckpoint,
} from './checkpoint.ts';
import { convertStore } from './conversion.ts';
import { checkCopy, checkHasRoom, checkIsComplete, copyStreams, streamsOnDisk } from './copy.ts';
import { findLoss } from './damage.ts';
import { readInventory, StoreAccounts, type StoredStream, withStoreAccounts } from './inventory.ts';
import { checkIsStandalone, type PrivateStore, streamFolder, withMaintenanceServer } from './maintenance.ts';
import { clusterKey, existingBucket } from './object-stream.ts';
import { ReplacedStores } from './replaced-stores.ts';
import { missingStreams, type RestoreOptions, replaceStreams, verifyStreams } from './restore-streams.ts';
import type { SavedStream, Transfer } from './saved-stream.ts';
import { removeAbandonedChecks } from './scratch-directory.ts';
import { loadSnapshot, type Snapshot, takeSnapshot } from './snapshot.ts';

export interface PrepareOptions {
  /** Starts with the remaining records of a damaged store. */
  readonly acceptDataLoss?: boolean;
  /** Enables encryption, or gives the new location of an encrypted store's key. */
  readonly encryptionKeyFile?: string;
}

export const journalPath = (directory: string): string => join(directory, 'pending.backup');
export const checkedPath = (directory: string): string => join(directory, 'checked');
const CHECK_VALID_MS = 10_000;

/**
 * Call before the private server starts; a running server is not checked. Returns warnings.
 * Errors: `SETUP` if the store is damaged, nats-server is too old for it, or its key is missing or wrong.
 */
export async function prepareStore(store: PrivateStore, options: PrepareOptions = {}): Promise<string[]> {
  const { directory } = store;
  const { encryptionKeyFile, acceptDataLoss = false } = options;
  const isRunning = isServing(directory, store.environment);
  if (isRunning && encryptionKeyFile === undefined) return [];
  const current = storeKey(directory, encryptionKeyFile);
  const given = encryptionKeyFile === undefined ? undefined : externalKey(directory, encryptionKeyFile);
  if (current && given) await recordStoreKey(directory, given, previousStoreKey(directory));
  if (isRunning) {
    if (current) return [];
    throw new TroupeError(
      'SETUP',
      `cannot enable encryption while the cluster runs: run "troupe stop${directoryFlag(dirname(directory))}" first`,
    );
  }
  await checkCanOpen(directory, store.environment);
  const warnings: string[] = [];
  await removeUnfinishedCopies(store);
  await convertStore(directory);
  if (existsSync(journalPath(directory))) {
    const transfer = { clock: store.clock, warn: (warning: string) => warnings.push(warning) };
    await applyJournal(store, await readBackup(journalPath(directory), current ?? given), transfer);
    warnings.push('an interrupted restore, repair or encryption of the store was completed');
  }
  // The supervisor checks a replica, because it may have to wait for the other members.
  if (!isReplicated(directory)) warnings.push(...(await verify(store, acceptDataLoss)));
  if (given && !current) await encrypt(store, given);
  if (existsSync(directory)) await writeFile(checkedPath(directory), '', { mode: 0o600 });
  return warnings;
}

/** For the supervisor: {@link prepareStore}, unless the command that started it has just done that. */
export async function ensurePrepared(store: PrivateStore): Promise<string[]> {
  const mark = checkedPath(store.directory);
  const checked = await stat(mark).catch(() => undefined);
  const isChecked = checked && Math.abs(store.clock.now() - checked.mtimeMs) < CHECK_VALID_MS;
  const warnings = isChecked ? [] : await prepareStore(store);
  await rm(mark, { force: true });
  return warnings;
}

/**
 * Replaces the contents of a stopped store, which may be damaged or absent. Returns the restored streams.
 * Errors: `SETUP`.
 */
export async function restoreStore(
  store: PrivateStore,
  snapshot: Backup,
  transfer: RestoreOptions = unreported(store),
): Promise<readonly SavedStream[]> {
  const { directory, cluster } = store;
  checkIsStandalone(store);
  if (isServing(directory, store.environment))
    throw new TroupeError(
      'SETUP',
      `cluster "${cluster}" is running: run "troupe stop${directoryFlag(dirname(directory))}" first`,
    );
  await checkCanOpen(directory, store.environment);
  const checkpoint = await readCheckpoint(directory, cluster);
  const revision = Math.max(snapshot.revision, typeof checkpoint === 'object' ? checkpoint.revision : 0);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await convertStore(directory);
  await removeUnfinishedCopies(store);
  let { streams = [] } = snapshot;
  if (streams.length > 0) {
    const live = await readInventory(store);
    if (transfer.keepsLiveStreams)
      streams = missingStreams(streams, await withoutUnfinished(store, live), [], transfer);
    await verifyStreams(store, streams, live, transfer);
  }
  const { records } =
    (await transfer.beforeReplace?.(snapshot, existsSync(journalPath(directory)))) ?? snapshot;
  const restored = { ...snapshot, records, revision, streams };
  transfer.step?.update(`writing ${journalPath(directory)}`);
  await writeBackup(journalPath(directory), restored, storeKey(directory));
  await applyJournal(store, restored, transfer);
  return streams;
}

/** The streams in the journal of an interrupted restore can be incomplete, and no client has used them since. */
async function withoutUnfinished(
  { directory }: PrivateStore,
  live: readonly StoredStream[],
): Promise<StoredStream[]> {
  const journal = await readBackup(journalPath(directory), storeKey(directory)).catch(() => undefined);
  return live.filter(
    ({ account, name }) => !journal?.streams?.some((one) => one.account === account && one.name === name),
  );
}

/** A restore that is killed before it has a journal leaves these. Each can be as large as the streams. */
async function removeUnfinishedCopies(store: PrivateStore): Promise<void> {
  const { directory } = store;
  await removeAbandonedChecks(store);
  for (const name of existsSync(directory) ? await readdir(directory) : []) {
    const [, pid] = /^pending\.backup\.(\d+)\.new$/.exec(name) ?? [];
    if (pid && !isAlive(Number(pid))) await rm(join(directory, name), { force: true });
  }
}

const unreported = ({ clock }: PrivateStore): Transfer => ({ clock, warn: () => {} });

/** Rejects a key file inside the server's directory, because it would be copied and deleted together with the data. */
export function externalKey(directory: string, file: string): EncryptionKey {
  const key = readKeyFile(file);
  if (!key.file.startsWith(directory + sep)) return key;
  throw new TroupeError('SETUP', `keep the encryption key file outside ${dirname(directory)}`);
}

async function verify(store: PrivateStore, acceptDataLoss: boolean): Promise<string[]> {
  const { directory, cluster } = store;
  const expected = await readCheckpoint(directory, cluster);
  if (!expected) return [];
  if (expected === 'unreadable')
    return [`${checkpointPath(directory)} is unreadable, so the store was not checked for lost records`];
  const { found, warnings } = await withMaintenanceServer(store, (access) =>
    snapshotWithoutRevived(access, expected),
  );
  const loss = findLoss(expected, found);
  if (!loss) return warnings;
  if (!loss.isUnsyncedTail && !acceptDataLoss) {
    throw new TroupeError(
      'SETUP',
      `the store in ${directory} is damaged: ${loss.description}. Restore a backup with "troupe restore FILE", ` +
        'or start with what is left with "troupe up --accept-data-loss".',
    );
  }
  // Nodes and clients have seen the lost revisions, so they must not be issued again.
  await restoreStore(store, survivingRecords(expected, found));
  if (!loss.isUnsyncedTail) return [`data loss in the store was accepted: ${loss.description}`];
  return [
    `the store lost unsynced writes, as in a power cut: ${loss.description}. --sync-always prevents this`,
  ];
}

function survivingRecords(
  { cluster, revision, clusterRecord }: Checkpoint,
  found: Snapshot | undefined,
): Snapshot {
  const key = clusterKey(cluster);
  const records = [...(found?.records ?? [])];
  if (!records.some((record) => record.key === key))
    records.push({ key, revision, value: Buffer.from(clusterRecord, 'base64') });
  return { cluster, revision, records };
}

/**
 * Copies the streams into a new store. nats-server can convert a store in place, but not atomically, and it then
 * deletes the streams that have never had a message.
 */
async function encrypt(store: PrivateStore, key: EncryptionKey): Promise<void> {
  const { directory } = store;
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await new ReplacedStores(dirname(directory)).encrypt(key);
  await encryptDefaultBackups(dirname(directory), key);
  if (streamsOnDisk(directory).length === 0) return recordStoreKey(directory, key);
  const objects = await withMaintenanceServer(store, takeSnapshot);
  await changeStore(store, async (previous) => {
    await recordStoreKey(directory, key);
    const plain = await startPrevious(store);
    const copied = await withStoreAccounts(store, async (target) => {
      await using source = new StoreAccounts(store, [plain.url]);
      const streams = await source.inventory(1);
      checkIsComplete(directory, streamsOnDisk(previous), streams);
      checkHasRoom(streams, diskSpace(directory).freeBytes);
      await copyStreams(streams, source, target);
      return streams;
    });
    await plain.stop();
    // After a restart, so that the check reads the files.
    checkCopy(copied, await readInventory(store));
    if (objects?.records.length) await restoreStore(store, objects);
    await syncTree(serverPaths(directory).store);
  });
}

async function applyJournal(
  store: PrivateStore,
  snapshot: Backup,
  transfer = unreported(store),
): Promise<void> {
  const { directory, clock } = store;
  let aligned = snapshot;
  if (snapshot.streams?.length) {
    aligned = await withStoreAccounts(store, (accounts) => replaceStreams(accounts, snapshot, 1, transfer));
    await syncTree(serverPaths(directory).store);
  }
  transfer.step?.update('restoring the records');
  const loaded = await withMaintenanceServer(store, async (access) => {
    const unreadable = (await existingBucket(access)) ? undefined : await streamFolder(store);
    if (unreadable) await rename(unreadable, join(directory, `unreadable-${clock.now()}`));
    return loadSnapshot(access, aligned);
  });
  await writeCheckpoint(directory, checkpointOf(loaded));
  await rm(journalPath(directory));
  await syncPath(directory);
}
