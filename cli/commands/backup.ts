// `troupe backup FILE`: saves the objects and streams of a running cluster. `troupe backup verify FILE` checks one.
import { existsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { DEFAULT_CLUSTER, defaultStateDirectory } from '../../daemon/context.ts';
import { type EncryptionKey, readKeyFile, storeKey } from '../../daemon/nats-server/encryption.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { readBackup } from '../../daemon/store/backup-file.ts';
import { readBackupKeys } from '../../daemon/store/backup-keys.ts';
import { INCOMPLETE } from '../../daemon/store/backup-schedule.ts';
import { shortId } from '../../daemon/store/repository/catalogue.ts';
import { readRepositoryConfig } from '../../daemon/store/repository/config.ts';
import { BackupRepository } from '../../daemon/store/repository/repository.ts';
import { uploadScheduled } from '../../daemon/store/repository/scheduled-uploads.ts';
import { checkIsPrivate, clusterLabels } from '../../daemon/store/repository/transfers.ts';
import { streamSummary } from '../../daemon/store/saved-stream.ts';
import { takeBackup } from '../../daemon/store/take-backup.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { unsavedClaims } from '../doctor/recovery-checks.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { describeBackup, openBackup } from '../up/backup-source.ts';
import { withTransfer } from '../up/transfer.ts';

interface BackupFlags {
  readonly directory?: string;
  readonly encryptionKeyFile?: string;
  readonly keys?: boolean;
  readonly streams?: boolean;
  readonly allowIncomplete?: boolean;
  readonly repositoryConfig?: string;
  /** Set by the supervisor: the file is a scheduled backup, which is only uploaded. */
  readonly uploadScheduled?: boolean;
  /** Set by the supervisor: the expiry of a scheduled backup, as JSON. */
  readonly expiry?: string;
}

export const command: CommandDefinition<BackupFlags> = {
  declare: (on: Command) =>
    on
      .argument('<file>', 'the backup file to write, or "verify" to check an existing one')
      .argument('[existing]', 'verify: the backup file to check, or "latest" or an ID in the repository')
      .option(
        '--directory <path>',
        'the state directory of the cluster, if it is not the default, or a local store',
      )
      .option('--keys', "include the cluster's keys, so that kubeconfigs and nodes work after a restore")
      .addOption(on.createOption('--streams').hideHelp())
      .option('--no-streams', 'save only the objects: no streams, buckets, consumers or stored facts')
      .option(
        '--allow-incomplete',
        'save the rest if a stream or consumer cannot be saved, instead of failing',
      )
      .option(
        '--encryption-key-file <path>',
        "the key that encrypts the file (default: the store's key, if it has one)",
      )
      .option(
        '--repository-config <path>',
        'also upload it to the restic repository that this file names; verify: read from it',
      )
      .addOption(on.createOption('--expiry <json>').hideHelp())
      .addOption(on.createOption('--upload-scheduled').hideHelp()),
  run: async (session, [file, existing], flags) => {
    const { globals, io } = session;
    const { directory, encryptionKeyFile, keys: withKeys } = flags;
    if (existing !== undefined && file !== 'verify')
      throw new UsageError(`unexpected argument: ${existing}`, 'backup');
    if (existing !== undefined) return verify(session, existing, flags);
    if (file === 'verify') session.warn('writing a backup named "verify"; to check one, pass its file too');
    if (file === '-') throw new UsageError('a backup cannot be written to standard output', 'backup');
    if (flags.uploadScheduled)
      return withTransfer(session, 'uploading', (transfer) =>
        uploadScheduled(statePaths(directory ?? '.'), file!, transfer),
      );
    const config =
      flags.repositoryConfig === undefined ? undefined : readRepositoryConfig(flags.repositoryConfig);
    const takenAt = session.clock.now();
    const contextFile = globals.contextFile ?? (directory && statePaths(directory).context);
    const { cluster, server, ...credentials } = await session.context(directory);
    // The administrator's credentials are in the private server's directory.
    const ownKey = () => (credentials.creds ? storeKey(dirname(credentials.creds)) : undefined);
    const key = encryptionKeyFile === undefined ? ownKey() : readKeyFile(encryptionKeyFile);
    const home = directory ?? (contextFile ? dirname(contextFile) : defaultStateDirectory(cluster, io.env));
    const keys = withKeys ? readBackupKeys(statePaths(home), cluster) : undefined;
    let isReplaced = false;
    const options = {
      cluster,
      servers: { url: server, credentials },
      withStreams: flags.streams !== false,
      signer: readPlan(statePaths(home))?.natsSigner,
      embedded: session.embedded?.runtime,
      expiry: flags.expiry === undefined ? undefined : JSON.parse(flags.expiry),
      keys,
      encryptionKey: key,
      onGap: await gapHandler(file!, key, flags),
      onReplaced: () => {
        isReplaced = true;
      },
    };
    const { backup, streams } = await withTransfer(session, 'listing the streams', (transfer) =>
      takeBackup(file!, { ...options, ...transfer }),
    );
    for (const gap of backup.gaps ?? []) session.warn(INCOMPLETE + gap);
    const claims = unsavedClaims(backup);
    if (claims) session.warn(claims);
    if (isReplaced) session.warn(`replaced the earlier backup in ${file}`);
    const { records, revision } = backup;
    session.print(
      `saved ${records.length} records of cluster "${cluster}" at revision ${revision} to ${file}`,
    );
    if (streams.length > 0) session.print(`saved ${streamSummary(streams)}`);
    const secrets = keys ? "Secrets and the cluster's keys" : 'Secrets';
    session.print(
      key ? `The file is encrypted with ${key.file}.` : `The file includes ${secrets} and is not encrypted.`,
    );
    if (!config) return;
    checkIsPrivate(config, backup);
    const stored = await withTransfer(session, 'uploading', async (transfer) => {
      const repository = new BackupRepository(config, transfer);
      // Unlike an upload, this has a short time limit.
      await repository.list();
      return repository.upload(file!, {
        ...clusterLabels(backup),
        takenAt,
        isIncomplete: Boolean(backup.gaps?.length),
      });
    });
    session.print(`uploaded it to ${config.repository} as backup ${shortId(stored)}`);
  },
};

/** An incomplete backup replaces only one that is known to be incomplete. */
async function gapHandler(
  file: string,
  key: EncryptionKey | undefined,
  { allowIncomplete, expiry }: BackupFlags,
): Promise<(gap: string) => void> {
  // A schedule keeps its last complete backup, and has no user who could try again.
  if (expiry !== undefined) return () => {};
  if (!allowIncomplete)
    return refuseGaps(
      file,
      'To save the rest, name another file and pass --allow-incomplete, or --no-streams for only the objects.',
    );
  if (!existsSync(file) || statSync(file).size === 0) return () => {};
  const earlier = await readBackup(file, key).catch(() => undefined);
  if (earlier?.gaps) return () => {};
  return refuseGaps(file, 'An incomplete backup replaces only an incomplete one: name another file.');
}

function refuseGaps(file: string, fix: string): (gap: string) => never {
  return (gap) => {
    throw new TroupeError('SETUP', `${file} was not written: ${gap}\n${fix}`);
  };
}

/** Reads the whole file as a restore would. It needs no cluster. */
async function verify(session: Session, file: string, flags: BackupFlags): Promise<void> {
  const { globals, io } = session;
  const { directory, encryptionKeyFile, repositoryConfig } = flags;
  if (flags.keys) throw new UsageError('--keys does not apply to "troupe backup verify"', 'backup');
  if (flags.allowIncomplete)
    throw new UsageError('--allow-incomplete does not apply to "troupe backup verify"', 'backup');
  if (flags.streams !== undefined)
    throw new UsageError(
      `--${flags.streams ? '' : 'no-'}streams does not apply to "troupe backup verify"`,
      'backup',
    );
  const named = globals.cluster ?? io.env.TROUPE_CLUSTER;
  const paths = statePaths(directory ?? defaultStateDirectory(named ?? DEFAULT_CLUSTER, io.env));
  const key = encryptionKeyFile === undefined ? storeKey(paths.nats) : readKeyFile(encryptionKeyFile);
  await using source = await openBackup(session, file, { repositoryConfig, key, paths });
  for (const line of describeBackup(source)) session.print(line);
  for (const omission of source.backup.omissions ?? []) session.warn(omission);
  if (source.gaps.length > 0)
    throw new TroupeError('SETUP', `${source.name} can be restored, but is incomplete`);
}
