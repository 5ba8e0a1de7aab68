// Opens the backup that `troupe restore` or `troupe backup verify` names: a file, or a snapshot in a repository.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { EncryptionKey } from '../../daemon/nats-server/encryption.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import { readPlan, type StateDirectory } from '../../daemon/state/state-directory.ts';
import { DEFAULT_BACKUPS, namesIn } from '../../daemon/state/state-files.ts';
import { type Backup, readBackup } from '../../daemon/store/backup-file.ts';
import { INCOMPLETE, omissionsPath } from '../../daemon/store/backup-schedule.ts';
import { describeEpoch, shortId } from '../../daemon/store/repository/catalogue.ts';
import { readRepositoryConfig } from '../../daemon/store/repository/config.ts';
import { BackupRepository } from '../../daemon/store/repository/repository.ts';
import { downloadBackup } from '../../daemon/store/repository/transfers.ts';
import { streamSummary } from '../../daemon/store/saved-stream.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { timestamp } from '../../schemas/time.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { withTransfer } from './transfer.ts';

const SELECTOR = /^(latest|[\da-f]{8,64})$/;

/** Its streams can be read until it is disposed of. */
export interface OpenBackup extends AsyncDisposable {
  /** What messages call it. */
  readonly name: string;
  readonly backup: Backup;
  /** Sentences about the streams, consumers and messages that it should hold, and lacks. */
  readonly gaps: readonly string[];
}

export function describeBackup({ name, backup, gaps }: OpenBackup): string[] {
  const { cluster, records, revision, keys, streams = [] } = backup;
  const contents = `${records.length} records of cluster "${cluster}" from revision ${revision}`;
  return [
    `${name} is ${gaps.length > 0 ? 'incomplete' : 'valid'}: ${contents}${keys ? ', and its keys' : ''}`,
    ...(streams.length > 0 ? [`It holds ${streamSummary(streams)}.`] : []),
  ];
}

/** Fails a command that has done the rest of its work, so that a script does not take it for whole. Errors: `SETUP`. */
export function checkNoGaps(problem: string, gaps: readonly string[]): void {
  if (gaps.length > 0) throw new TroupeError('SETUP', [`${problem}:`, ...new Set(gaps)].join('\n  '));
}

export interface SourceOptions {
  readonly repositoryConfig?: string;
  readonly key: EncryptionKey | undefined;
  /** Without `--cluster`, `latest` means the cluster of this directory, if it has one. */
  readonly paths: StateDirectory;
  /** The current revision of the target, if that runs. */
  readonly liveRevision?: number;
}

function defaultBackupHint({ directory }: StateDirectory): string {
  const folder = join(directory, DEFAULT_BACKUPS);
  // A name ends with its time.
  const timeOf = (name: string) => name.slice(name.lastIndexOf('-'));
  const files = namesIn(folder).filter((name) => name.endsWith('.backup'));
  const newest = files.sort((a, b) => (timeOf(a) < timeOf(b) ? -1 : 1)).at(-1);
  return newest
    ? `. For the newest default backup, which has no streams, pass ${shellWord(join(folder, newest))}`
    : `. There are no default backups in ${folder}`;
}

/** Errors: `SETUP`, or a UsageError. */
export async function openBackup(
  session: Session,
  source: string,
  { repositoryConfig, key, paths, liveRevision }: SourceOptions,
): Promise<OpenBackup> {
  // COMPAT(0.11.0): its files do not record their gaps, but its schedules mark them.
  const read = async (path: string, name: string, isMarked = existsSync(omissionsPath(path))) => {
    const backup = await withTransfer(session, `reading ${name}`, () =>
      readBackup(path, key, `cannot read ${name}`),
    );
    const gaps = backup.gaps ?? (isMarked ? ['the backup lacks streams or consumers'] : []);
    for (const gap of gaps) session.warn(INCOMPLETE + gap);
    return { name, backup, gaps };
  };
  if (repositoryConfig === undefined && SELECTOR.test(source) && !existsSync(source))
    throw new UsageError(
      `there is no file "${source}": for a backup in a repository, pass --repository-config${defaultBackupHint(paths)}`,
    );
  if (repositoryConfig === undefined)
    return { ...(await read(source, source)), [Symbol.asyncDispose]: async () => {} };
  if (!SELECTOR.test(source))
    throw new UsageError(`with --repository-config, pass "latest" or a snapshot ID instead of "${source}"`);
  const config = readRepositoryConfig(repositoryConfig);
  const cluster = session.globals.cluster ?? session.io.env.TROUPE_CLUSTER ?? readPlan(paths)?.cluster;
  // /tmp is often in memory.
  const options = {
    selector: source,
    cluster,
    liveRevision,
    temporaryDirectory: session.io.env.TMPDIR || '/var/tmp',
  };
  const download = await withTransfer(session, 'downloading', (transfer) =>
    downloadBackup(new BackupRepository(config, transfer), options),
  );
  const { stored, path, [Symbol.asyncDispose]: dispose } = download;
  const name = `backup ${shortId(stored)}`;
  session.print(`downloaded ${name}, which was taken at ${timestamp(stored.takenAt)}`);
  // Until the original takes its next backup, the repository cannot show that it still runs.
  if (source === 'latest' && stored.epoch) {
    const node = stored.schedule ? ` on node "${stored.schedule}"` : '';
    session.warn(
      `It was taken${node} from a store that was ${describeEpoch(stored.epoch)}. ` +
        'If that was a trial, use an ID from "restic snapshots" instead.',
    );
  }
  if (stored.isIncomplete)
    session.warn(`WARNING: ${name} is incomplete: "restic snapshots" lists the others`);
  try {
    return { ...(await read(path, name, stored.isIncomplete)), [Symbol.asyncDispose]: dispose };
  } catch (error) {
    await dispose();
    throw error;
  }
}
