// `troupe restore FILE`: replaces the objects of a stopped cluster or of running members, and restores their streams.

import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Command } from 'commander';
import { DEFAULT_CLUSTER, defaultStateDirectory } from '../../daemon/context.ts';
import { checkQuorum } from '../../daemon/members/health.ts';
import { readMembership } from '../../daemon/members/list.ts';
import { restoreMembers } from '../../daemon/members/restore.ts';
import { recoverStoreChange } from '../../daemon/members/store-change.ts';
import { readKeyFile, storeKey } from '../../daemon/nats-server/encryption.ts';
import { isLoopback, readSeeds, serverPaths } from '../../daemon/nats-server/index.ts';
import { checkCanOpen } from '../../daemon/nats-server/nats-server.ts';
import { clusterFlags, directoryFlag } from '../../daemon/printed-command.ts';
import { lockDirectory } from '../../daemon/state/directory-lock.ts';
import { checkLocation } from '../../daemon/state/relocation.ts';
import {
  type ClusterPlan,
  createStateDirectory,
  readPlan,
  type StateDirectory,
  statePaths,
} from '../../daemon/state/state-directory.ts';
import { checkNamesAreFree, FIRST_RESTORE, namesIn } from '../../daemon/state/state-files.ts';
import { BackupAccounts } from '../../daemon/store/backup-accounts.ts';
import type { Backup } from '../../daemon/store/backup-file.ts';
import { type BackupKeys, restoreKeys } from '../../daemon/store/backup-keys.ts';
import { storedCluster } from '../../daemon/store/checkpoint.ts';
import type { PrivateStore } from '../../daemon/store/maintenance.ts';
import { withConnection } from '../../daemon/store/maintenance.ts';
import { clusterKey, existingBucket } from '../../daemon/store/object-stream.ts';
import { prepareStore, restoreStore } from '../../daemon/store/private-store.ts';
import { restoreMissingStreams } from '../../daemon/store/restore-streams.ts';
import { type SavedStream, streamSummary } from '../../daemon/store/saved-stream.ts';
import { isStandalone, loadSnapshot, refuseRunningHosts } from '../../daemon/store/snapshot.ts';
import { roleProcesses } from '../../daemon/supervision/roles.ts';
import { readSavedSettings } from '../../messaging/nats-server/configuration.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { printedConnectionFlags } from '../connection-flags.ts';
import { UsageError } from '../errors.ts';
import { restoreNamespace } from '../namespace-restore/command.ts';
import { openEmbeddedTarget } from '../restore/embedded.ts';
import { type ExternalServer, externalServer } from '../restore/external-server.ts';
import { previewRestore } from '../restore/preview.ts';
import { Replacement } from '../restore/replacement.ts';
import { restoreTarget } from '../restore/target.ts';
import type { Session } from '../session.ts';
import { checkNoGaps, describeBackup, openBackup } from '../up/backup-source.ts';
import { type LostNodes, offerToRemoveNodes } from '../up/lost-nodes.ts';
import { withTransfer } from '../up/transfer.ts';

interface RestoreFlags {
  readonly directory?: string;
  readonly encryptionKeyFile?: string;
  readonly repositoryConfig?: string;
  readonly dryRun?: boolean;
  readonly streams?: boolean;
  readonly replaceStreams?: boolean;
  readonly yes?: boolean;
  readonly unencryptedStore?: boolean;
  /** Set by `--docker`, whose copy of the key does not stay. */
  readonly temporaryKey?: boolean;
}

const EXAMPLES = `
Examples:
  # Create the missing objects, streams and buckets of one namespace in the running cluster
  troupe restore dev.backup -n shop

  # Replace the objects of all namespaces: here, -n has no default
  troupe restore dev.backup`;

export const command: CommandDefinition<RestoreFlags> = {
  declare: (on: Command) =>
    on
      .argument('<file>', 'a file written by "troupe backup", or "latest" or an ID in the repository')
      .option('--repository-config <path>', 'read the backup from the restic repository that this file names')
      .option(
        '--directory <path>',
        'the state directory of the cluster, if it is not the default, or a local store',
      )
      .option('--encryption-key-file <path>', "the key of an encrypted backup (default: the store's key)")
      .option('--unencrypted-store', 'use the key only to read the backup, and not to encrypt a new store')
      .option('--docker', 'restore a new cluster that runs in Docker or Podman')
      .option('--streams', 'restore the missing streams and buckets, with their consumers (default)')
      .option('--no-streams', 'restore only the objects, even if streams or buckets are missing')
      .option('--replace-streams', 'also replace live streams and buckets, which lose their later messages')
      .option('--dry-run', 'only verify the file, and show what would be lost or, with -n, created')
      .option('-y, --yes', 'do not ask: replace the store, and keep the old Nodes on a new machine')
      .addOption(on.createOption('--temporary-key').hideHelp())
      .addHelpText('after', EXAMPLES),
  run: async (session, [wanted], flags) => {
    if (session.globals.namespace !== undefined) return restoreNamespace(session, wanted!, flags);
    const { directory, encryptionKeyFile, dryRun, streams: withStreams, replaceStreams } = flags;
    if (replaceStreams && withStreams === false)
      throw new UsageError('--replace-streams cannot be used with --no-streams', 'restore');
    const { globals, io, clock } = session;
    const named = globals.cluster ?? io.env.TROUPE_CLUSTER;
    const paths = statePaths(directory ?? defaultStateDirectory(named ?? DEFAULT_CLUSTER, io.env));
    const key = encryptionKeyFile === undefined ? storeKey(paths.nats) : readKeyFile(encryptionKeyFile);
    await using source = await openBackup(session, wanted!, { ...flags, key, paths });
    const file = source.name;
    const { keys, ...saved } = source.backup;
    let streams = withStreams === false ? [] : (saved.streams ?? []);
    const snapshot = { ...saved, streams };
    const { cluster, records, revision } = snapshot;
    const contents = `${records.length} records of cluster "${cluster}" from revision ${revision}`;
    const options = { ...flags, key, source: wanted!, gaps: withStreams === false ? [] : source.gaps };
    if (dryRun) {
      for (const line of describeBackup({ ...source, backup: { ...source.backup, streams } }))
        session.print(line);
      await previewRestore(session, paths, snapshot, options);
      return checkNoGaps('the restore would be incomplete', options.gaps);
    }
    const report = (next: string) => {
      session.print(`restored ${contents}; ${next}`);
      if (streams.length > 0) session.print(`restored ${streamSummary(streams)}`);
    };
    await using embedded = await openEmbeddedTarget(session, paths, snapshot, flags);
    const external = embedded ?? (await externalServer(session, paths, snapshot));
    const plan = session.localStore ? undefined : readPlan(paths);
    const target =
      external?.cluster ?? plan?.cluster ?? named ?? (await storedCluster(paths.nats)) ?? DEFAULT_CLUSTER;
    if (target !== cluster)
      throw new UsageError(
        `${file} is a backup of cluster "${cluster}", not "${target}": set --cluster or TROUPE_CLUSTER`,
        'restore',
      );
    if (external && replaceStreams)
      throw new UsageError(
        '--replace-streams needs a private nats-server or members: delete the streams, and restore without it',
        'restore',
      );
    if (replaceStreams && streams.length === 0)
      session.warn(`WARNING: ${file} has no streams, so none is replaced`);
    const membership = external ? undefined : readMembership(paths.nats);
    const replaced = restoreTarget(session, paths, cluster, { external, membership });
    const replacement = new Replacement(session, replaced, snapshot, options);
    if (membership?.replicated) {
      const store = { directory: paths.nats, cluster, clock, signal: io.signal };
      await checkQuorum(store, membership);
      await replacement.confirm();
      streams = await withTransfer(session, 'restoring on all members', (transfer) =>
        restoreMembers(store, membership, snapshot, replacement.restoreOptions(transfer)),
      );
      if (keys) await applyKeys(session, paths, cluster, keys);
      report('the members are starting their hosts again');
      return replacement.finish();
    }
    let lost: LostNodes | undefined;
    if (external) {
      ({ streams, lost } = await restoreExternal(session, external, snapshot, plan, flags, replacement));
      if (keys) await applyApiKey(session, paths, cluster, keys);
    } else {
      ({ streams, lost } = await restorePrivate(session, paths, { ...snapshot, keys }, flags, replacement));
    }
    report(`start ${embedded ? 'your program' : startAdvice(session, snapshot, paths, !!external, plan)}`);
    // Standard error, so that the output for scripts stays as it is.
    for (const line of lost?.summary ?? []) session.warn(line);
    await replacement.finish();
  },
};

function startAdvice(
  { globals, io }: Session,
  backup: Backup,
  paths: StateDirectory,
  isExternal: boolean,
  plan: ClusterPlan | undefined,
): string {
  // "troupe up" would adopt the store of an application, which cannot be undone.
  if (isExternal && isStandalone(backup)) return "your application's replicas";
  const { cluster } = backup;
  const needsServer = isExternal && !plan?.servers;
  const connection = needsServer ? printedConnectionFlags(globals) : '';
  const login = needsServer && globals.server?.includes('@') ? ', and add the login to its URL' : '';
  return `the cluster with "troupe up${clusterFlags(cluster, paths.directory, io.env)}${connection}"${login}`;
}

interface Restored {
  readonly streams: readonly SavedStream[];
  readonly lost?: LostNodes;
}

/** A new store is marked until it is complete, so that a repeated restore still treats it as new. */
async function restorePrivate(
  session: Session,
  paths: StateDirectory,
  { keys, ...backup }: Backup,
  flags: RestoreFlags,
  replacement: Replacement,
): Promise<Restored> {
  const { encryptionKeyFile } = flags;
  using _lock = await lockDirectory(paths.directory);
  const plan = readPlan(paths);
  checkLocation(paths, plan);
  const store = await stoppedStore(session, paths, backup.cluster);
  const yes = (await replacement.confirm()) || flags.yes;
  const mark = join(paths.directory, FIRST_RESTORE);
  const isNew = namesIn(paths.nats).length === 0 || (!plan && existsSync(mark));
  if (isNew) {
    const encrypts = encryptionKeyFile !== undefined && !flags.unencryptedStore;
    if (encrypts && flags.temporaryKey)
      throw new TroupeError(
        'SETUP',
        'nothing was restored, because a new store in Docker would not be encrypted. Start the cluster with its ' +
          '--encryption-key-file below a --mount, stop it, and restore again. Or pass --unencrypted-store',
      );
    await mkdir(paths.nats, { recursive: true, mode: 0o700 });
    await writeFile(mark, '', { mode: 0o600, flush: true });
    if (encrypts && !storeKey(paths.nats, encryptionKeyFile))
      await prepareStore(store, { encryptionKeyFile });
  }
  const canRevoke = isNew || !existsSync(serverPaths(paths.nats).creds('admin'));
  const lost = plan
    ? undefined
    : await offerToRemoveNodes(session, backup, { ...flags, yes, canRevoke, hasKeys: !!keys });
  if (keys) await applyKeys(session, paths, backup.cluster, keys);
  const streams = await withTransfer(session, 'restoring', (transfer) =>
    restoreStore(store, lost?.backup ?? backup, replacement.restoreOptions(transfer)),
  );
  await rm(mark, { force: true });
  return { streams, lost };
}

function restoreExternal(
  session: Session,
  external: ExternalServer,
  backup: Backup,
  plan: ClusterPlan | undefined,
  flags: RestoreFlags,
  replacement: Replacement,
): Promise<Restored> {
  return withConnection({ cluster: backup.cluster, clock: session.clock }, external, async (access) => {
    await refuseRunningHosts(access).catch((error: unknown) => {
      const local = session.localStore?.directory;
      if (!local || !hasCode(error, 'CONFLICT')) throw error;
      throw new TroupeError('SETUP', `a program serves the actors in ${local}: stop it first`);
    });
    // An interrupted restore leaves a bucket without the cluster record.
    const isIncomplete = !(await (await existingBucket(access))?.get(clusterKey(backup.cluster)));
    const isNew = !plan && isIncomplete;
    if (isNew) await replacement.warnOfLostStreams();
    else if (await replacement.confirm()) await refuseRunningHosts(access);
    const { isEmbedded } = external;
    const lost = isNew ? await offerToRemoveNodes(session, backup, { ...flags, isEmbedded }) : undefined;
    await using accounts = new BackupAccounts(access, external, plan?.natsSigner);
    const restored = await withTransfer(session, 'restoring', async (transfer) =>
      restoreMissingStreams(
        accounts,
        await replacement.save(lost?.backup ?? backup, isIncomplete, transfer),
        replacement.restoreOptions(transfer),
      ),
    );
    await loadSnapshot(access, restored, plan?.replicas);
    return { streams: restored.streams ?? [], lost };
  });
}

/** The store of the private nats-server, ready to be replaced. Errors: `SETUP` if the cluster is running. */
async function stoppedStore(
  { clock }: Session,
  paths: StateDirectory,
  cluster: string,
): Promise<PrivateStore> {
  const plan = readPlan(paths);
  if (roleProcesses(paths.directory).length > 0)
    throw new TroupeError(
      'SETUP',
      `cluster "${cluster}" is running: run "troupe stop${directoryFlag(paths.directory)}" first, ` +
        'or pass -n to restore only one namespace',
    );
  if (!plan) checkNamesAreFree(paths.directory, {});
  const store = { directory: createStateDirectory(paths.directory).nats, cluster, clock };
  if (plan) await recoverStoreChange(store);
  await checkCanOpen(store.directory);
  return store;
}

/** Only the API's secret applies to servers that Troupe does not run. */
async function applyApiKey(
  session: Session,
  paths: StateDirectory,
  cluster: string,
  keys: BackupKeys,
): Promise<void> {
  if (keys['api.key'] && !keys['nats/trust.json'])
    await applyKeys(session, createStateDirectory(paths.directory), cluster, keys);
  else if (!readSeeds(paths.nats))
    session.print('the keys were not restored: the target is not a private nats-server');
}

async function applyKeys(
  session: Session,
  paths: StateDirectory,
  cluster: string,
  keys: BackupKeys,
): Promise<void> {
  const outcome = await restoreKeys(paths, keys);
  const location = directoryFlag(paths.directory, session.io.env);
  if (outcome === 'different')
    session.print(
      `kept the keys in ${paths.directory}, which differ from the backup's; ` +
        `to replace them, run "troupe down${location}" and restore again`,
    );
  if (outcome !== 'restored') return;
  const { host } = readSavedSettings(serverPaths(paths.nats)) ?? {};
  const listen =
    host === undefined || isLoopback(host)
      ? ''
      : `; joined machines need "troupe up --listen ${host}${clusterFlags(cluster, paths.directory, session.io.env)}"`;
  session.print(`restored the keys${listen}`);
}
